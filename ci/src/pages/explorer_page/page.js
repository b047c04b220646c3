const setup = readData();
const counted = number => number.toLocaleString('en');
const split = path => (path ? path.split('.') : []);
const nameOf = line => line.split(': ')[0];

// The server's description of the end of the path.
let view;
// The longest path that begins with the current one, for Forward.
let longest = { path: [], steps: [] };
// The latest path that was asked for. Keys can be faster than answers.
let wanted = [];
// The path in the diagram.
let drawn = [];
let search = null;
let redraw = () => {};

async function ask(method, address) {
  const answer = await fetch(address, { method }).catch(() => {
    throw new Error(`The explorer has stopped. Start it again: ${setup.command}`);
  });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

function notify(text, isError = false) {
  byId('notice').replaceChildren(text);
  byId('notice').className = isError ? 'invalid' : '';
}

// Reveals an address that was made with other flags or another version (FNV-1a).
function checksum(steps) {
  const text = [setup.title, ...steps.map(step => step.action)].join('\n');
  return ([...text].reduce((sum, letter) => Math.imul(sum ^ letter.codePointAt(0), 16777619), 2166136261) >>> 0).toString(36);
}

// The flags of the command, without the program, whose path differs between machines.
const flags = setup.command.slice(setup.command.indexOf(' explore ') + ' explore '.length);

// `arrival` describes the address that led here, if one did.
async function go(path, arrival) {
  stopSearch();
  wanted = path;
  const slow = setTimeout(() => notify('Working…'), 400);
  const answer = await ask('PUT', `/state/${path.join('.')}`).catch(error => error);
  clearTimeout(slow);
  if (wanted !== path) return;
  const isForeign = arrival?.of && (answer instanceof Error ? arrival.of !== flags : arrival.sum ? arrival.sum !== checksum(answer.steps) : arrival.of !== flags);
  if (isForeign || answer instanceof Error) {
    if (view) wanted = split(view.path);
    else if (path.join('.') !== setup.path) await go(split(setup.path), {});
    return notify(isForeign ? `This address needs the version of Tribunal that made it, started with: explore ${arrival.of}` : answer.message, true);
  }
  view = answer;
  if (!path.every((step, place) => step === longest.path[place])) longest = { path, steps: view.steps };
  const address = `#${new URLSearchParams({ of: flags, path: view.path, sum: checksum(view.steps) })}`;
  if (address !== location.hash) history[arrival ? 'replaceState' : 'pushState'](null, '', address);
  notify('');
  show();
}

function openAddress() {
  const given = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  go(split(given.path ?? setup.path), given);
}

// The first violation of each property on the path.
function violations() {
  const found = new Map();
  [...view.steps.map(step => step.broken), view.state.broken].forEach((broken, place) => {
    const step = Math.min(place + 1, view.steps.length);
    for (const { property, why } of broken) if (!found.has(property)) found.set(property, { why, step });
  });
  return found;
}

function stepButton([index, step], label, violated) {
  const breaks = step.broken.filter(({ property }) => !violated.has(property));
  const note = breaks.length ? ` (breaks ${breaks.map(it => it.property).join(', ')})` : step.is_ignored ? ' (ignored)' : '';
  const isFault = /^(lose|copy|crashes|stops|the session)|the answer is lost$/.test(label);
  const button = element('button', isolated(label + note), `${breaks.length ? 'breaks' : ''} ${isFault ? 'fault' : ''}`);
  button.title = [step.action, ...step.changes].join('\n');
  button.setAttribute('aria-label', step.action + note);
  const path = [...split(view.path), `${index}`];
  button.onclick = () => go(path);
  return button;
}

function messageRow(text, place, violated) {
  const label = ({ action }) => action.slice(text.length).replace(/^ is lost/, 'lose').replace(/^, and a copy stays in flight/, 'copy').replace(/^(?=;|$)/, 'deliver');
  const steps = view.next.filter(([, step]) => step.message === place).sort(([, one], [, other]) => 'dlc'.indexOf(label(one)[0]) - 'dlc'.indexOf(label(other)[0]));
  const buttons = steps.map(it => stepButton(it, label(it[1]), violated));
  const { from, words } = meaning(text);
  const choices = element('div', buttons.length ? buttons : 'waits', buttons.length ? 'choices' : 'muted');
  return element('div', [element('span', [`from ${from}: `, theirs(words)]), choices], 'letter');
}

function nodeCard(line, place, violated) {
  const name = nameOf(line);
  const known = new Map([[name, (view.before[place] ?? line).slice(name.length + 2)]]);
  const shown = state(known, line);
  if (shown.className === 'state') shown.firstChild.replaceWith(element('b', name), ' ');
  const process = view.processes?.ids[name];
  if (process) shown.append(element('span', ` · process ${process}`, 'muted'));
  const label = ({ action }) => action.replace(new RegExp(`^${name}:? | ${name}(?=( again)?:)`), '');
  const own = view.next.filter(([, step]) => step.node === place).map(it => stepButton(it, label(it[1]), violated));
  const inbox = view.state.messages.flatMap((text, index) => (meaning(text).at === name ? [messageRow(text, index, violated)] : []));
  return element('div', [shown, element('div', own, 'choices'), ...inbox], 'node');
}

function showPath() {
  const here = view.steps.length;
  const kept = [...drawn, null].findIndex((step, place) => step !== longest.path[place]);
  drawn = longest.path;
  const { way, rows, draw } = pathDiagram(longest.steps, null, setup.first, kept, byId('diagram').children[0]);
  rows.forEach((row, place) => {
    row.classList.toggle('prefix', place < view.prefix);
    row.classList.toggle('later', place >= here);
    row.classList.toggle('current', place + 1 === here);
    if (place < kept) return;
    row.onclick = () => go(longest.path.slice(0, place + 1));
    const number = element('button', `${place + 1}`, 'number');
    number.setAttribute('aria-label', `Go to the state after step ${place + 1}`);
    row.querySelector('.number').replaceWith(number);
  });
  if (!rows.length) way.append(element('div', [element('div'), element('div', 'No step yet. Choose one of the buttons.', 'said muted')], 'step'));
  if (!way.isConnected) byId('diagram').append(way);
  (redraw = draw)();
  if (here) way.scrollTop = rows[here - 1].offsetTop + rows[here - 1].offsetHeight - way.clientHeight + 60;
}

function showProperties(violated) {
  const item = ({ name, about, kind }) => {
    const [mark, className] = violated.has(name) ? ['✗ violated: ', 'invalid']
      : view.state.undecided.includes(name) ? ['? undecided: ', '']
      : kind === 'always' || view.state.reached.includes(name) ? ['✓ ', ''] : ['○ ', 'muted'];
    return Object.assign(element('li', [mark, isolated(name)], className), { title: about });
  };
  for (const kind of ['always', 'sometimes']) byId(kind).replaceChildren(...setup.properties.filter(it => it.kind === kind).map(item));
  const lines = [...violated].map(([name, { why, step }]) => element('span', [element('b', `${name} is violated in step ${step}: `), ...quoting(why), '. ']));
  const last = view.steps.at(-1);
  const reached = view.state.reached.length ? ` Reached: ${view.state.reached.join(', ')}.` : '';
  const quiet = element('span', `${last ? `Step ${view.steps.length}` : 'The first state'}. No property is violated${view.state.undecided.length ? ', but some are undecided' : ''}.${reached}`, 'muted');
  byId('verdicts').replaceChildren(...(lines.length ? lines : [quiet]));
}

function show() {
  const focused = document.activeElement;
  const card = [...byId('nodes').children].findIndex(node => node.contains(focused));
  const wasInDiagram = byId('diagram').contains(focused);
  const violated = violations();
  byId('nodes').replaceChildren(...view.nodes.map((line, place) => nodeCard(line, place, violated)));
  const general = view.next.filter(([, step]) => step.node === null && step.message === null);
  byId('general').replaceChildren(...general.map(it => stepButton(it, it[1].action, violated)));
  const more = view.exhausted.map(limit => `--${limit}`).join(', ').replace(/, ([^,]*)$/, ' or $1');
  byId('exhausted').textContent = (view.next.length ? '' : 'Nothing more can happen. ') + (more && !setup.is_simulated ? `For more steps, start ${setup.command} with a higher ${more}.` : '');
  if (view.processes) {
    const { differs, folder } = view.processes;
    byId('processes').textContent = differs ?? `Real processes have taken every step, with the same states and messages. Their data is in ${folder}.`;
    byId('processes').className = differs ? 'invalid' : 'muted';
  }
  showPath();
  showProperties(violated);
  const { explore, replay, check } = view.commands;
  const commands = [['open this path', explore], ['repeat it on real processes', replay], [setup.is_simulated ? 'simulate the seed that it comes from' : 'search within bounds that include it', check]];
  byId('commands').textContent = commands.filter(([, command]) => command).map(([about, command]) => `# ${about}\n${command}\n`).join('');
  for (const id of ['start', 'back']) byId(id).setAttribute('aria-disabled', !view.steps.length);
  byId('forward').setAttribute('aria-disabled', view.steps.length === longest.path.length);
  // The button that had the focus is gone. The keyboard goes on nearby.
  if (focused.isConnected) return;
  const near = wasInDiagram ? byId('diagram').querySelector('.current button') : byId('nodes').children[card]?.querySelector('button');
  (near ?? byId('now').querySelector('button') ?? byId('back')).focus({ preventScroll: true });
}

function stopSearch() {
  if (!search) return;
  clearInterval(search);
  search = null;
  byId('search').textContent = 'Go';
  ask('PUT', '/stop').catch(() => {});
}

async function toggleSearch() {
  if (search) {
    stopSearch();
    return notify('The search was stopped.');
  }
  const [target, from] = [byId('target').value, wanted];
  if (violations().has(setup.properties[target].name)) return notify('This path already violates it.');
  const began = Date.now();
  const mine = search = setInterval(async () => {
    const states = await ask('GET', '/progress').catch(() => 0);
    if (search === mine) notify(`Searching: ${counted(states)} states in ${Math.round((Date.now() - began) / 1000)} s`);
  }, 250);
  byId('search').textContent = 'Stop';
  notify('Searching…');
  const found = await ask('PUT', `/search/${target}/${from.join('.')}`).catch(error => error);
  if (search !== mine) return;
  clearInterval(search);
  search = null;
  byId('search').textContent = 'Go';
  if (found instanceof Error) return notify(found.message, true);
  const states = `${counted(found.states)} state${found.states === 1 ? '' : 's'}`;
  if (found.result === 'found') await go(split(found.path));
  const added = split(found.path).length - from.length;
  notify({
    found: added ? `Added the shortest path: ${added} step${added === 1 ? '' : 's'}, found among ${states}.` : 'You are already there.',
    exhausted: `No path leads there from here, in all ${states} within these bounds: ${found.bounds}. Go back${setup.is_simulated ? '' : `, or start ${setup.command} with wider bounds`}.`,
    'out of bounds': setup.is_simulated ? `This goal needs ${found.needs}, which the simulated seed did not have.` : `This goal needs wider bounds: ${setup.command} ${found.needs}`,
    stopped: 'Another search has replaced this one.',
    'too large': `Gave up after ${states}. Take some steps by hand, or use check, which needs less memory.`,
  }[found.result]);
}

byId('title').textContent = setup.title;
byId('note').textContent = setup.note ?? '';
byId('bounds').textContent = `Bounds of a search: ${setup.bounds}`;
for (const [kind, label] of [['sometimes', 'goals'], ['always', 'violations']]) {
  const options = setup.properties.flatMap((it, index) => (it.kind === kind ? [new Option(kind === 'always' ? `a violation of ${it.name}` : it.name, index)] : []));
  if (options.length) byId('target').append(Object.assign(element('optgroup', options), { label }));
}
byId('search').onclick = toggleSearch;
byId('start').onclick = () => go([]);
byId('back').onclick = () => go(wanted.slice(0, -1));
byId('forward').onclick = () => wanted.length < longest.path.length && go(longest.path.slice(0, wanted.length + 1));
byId('copy').onclick = async () => {
  try {
    await navigator.clipboard.writeText(byId('commands').textContent);
    notify('The commands are in the clipboard.');
  } catch {
    byId('commands').focus();
    getSelection().selectAllChildren(byId('commands'));
    notify('The browser refused to copy. The commands are selected: press Ctrl-C.');
  }
};
addEventListener('keydown', event => {
  const button = { ArrowLeft: 'back', ArrowRight: 'forward' }[event.key];
  if (event.key === 'Escape' && search) toggleSearch();
  if (!button || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey || event.target.matches('select')) return;
  event.preventDefault();
  byId(button).click();
});
addEventListener('popstate', openAddress);
addEventListener('resize', () => redraw());
addEventListener('pagehide', () => search && fetch('/stop', { method: 'PUT', keepalive: true }));
openAddress();
