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

// Whether one of two paths is the other with one more step.
function isOneStepApart(one, other) {
  const [shorter, longer] = one.length < other.length ? [one, other] : [other, one];
  return longer.length === shorter.length + 1 && shorter.every((step, place) => step === longer[place]);
}

// `arrival` describes the address that led here, and `slot` holds the button that did, if any.
async function go(path, arrival, slot) {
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
  if (view && !isOneStepApart(split(view.path), path)) clearCluster();
  view = answer;
  if (!path.every((step, place) => step === longest.path[place])) longest = { path, steps: stepsWithLeaders() };
  const address = `#${new URLSearchParams({ of: flags, path: view.path, sum: checksum(view.steps) })}`;
  if (address !== location.hash) history[arrival ? 'replaceState' : 'pushState'](null, '', address);
  notify('');
  holdStill(slot, show);
}

function stepsWithLeaders() {
  return view.steps.map((step, place) => ({ ...step, leaders: view.leaders[place].map(node => nameOf(view.nodes[node])) }));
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
  if (!rows.length) way.append(element('div', [element('div'), element('div', element('div', 'No step yet.', 'action'), 'said muted')], 'step'));
  // The cards may be scrolled out of view.
  const leaders = longest.steps[here - 1]?.leaders ?? [];
  for (const lane of way.firstChild.children) if (leaders.includes(lane.textContent)) lane.prepend(element('i', [], 'crown'));
  if (!way.isConnected) byId('diagram').append(way);
  (redraw = draw)();
  if (here) way.scrollTop = rows[here - 1].offsetTop + rows[here - 1].offsetHeight - way.clientHeight + 12;
}

function showProperties(violated) {
  const item = ({ name, about }, mark, className = '') => Object.assign(element('li', [mark, isolated(name)], className), { title: about });
  const [invariants, goals] = ['always', 'sometimes'].map(kind => setup.properties.filter(it => it.kind === kind));

  const failing = invariants.filter(({ name }) => violated.has(name) || view.state.undecided.includes(name));
  const holding = invariants.filter(it => !failing.includes(it));
  byId('failing').replaceChildren(...failing.map(it => (violated.has(it.name) ? item(it, '✗ violated: ', 'invalid') : item(it, '? undecided: '))));
  byId('always-summary').textContent = `✓ ${holding.length} ${holding.length === 1 ? 'property holds' : 'properties hold'}`;
  byId('always').replaceChildren(...holding.map(it => item(it, '✓ ')));

  const isReached = goal => view.state.reached.includes(goal.name);
  byId('sometimes-summary').textContent = `Goals reached: ${goals.filter(isReached).length} of ${goals.length}`;
  byId('sometimes').replaceChildren(...goals.map(goal => (isReached(goal) ? item(goal, '✓ ') : item(goal, '○ ', 'muted'))));
}

function showVerdict(violated) {
  const lines = [...violated].map(([name, { why, step }]) => element('span', [element('b', `${name} is violated in step ${step}: `), ...quoting(why), '. ']));
  const last = view.steps.at(-1);
  const reached = view.state.reached.length ? ` Reached: ${view.state.reached.join(', ')}.` : '';
  const quiet = element('span', `${last ? `Step ${view.steps.length}` : 'The first state'}. No property is violated${view.state.undecided.length ? ', but some are undecided' : ''}.${reached}`, 'muted');
  byId('verdicts').replaceChildren(...(lines.length ? lines : [quiet]));
}

function show() {
  const focused = document.activeElement;
  const surroundings = ['.slot', '.node', '#messages'].map(part => focused.closest(part));
  const wasInDiagram = byId('diagram').contains(focused);
  const violated = violations();
  showCluster(violated);
  const more = view.exhausted.map(limit => `--${limit}`).join(', ').replace(/, ([^,]*)$/, ' or $1');
  byId('exhausted').textContent = (view.next.length ? '' : 'Nothing more can happen. ') + (more && !setup.is_simulated ? `For more steps, start ${setup.command} with a higher ${more}.` : '');
  if (view.processes) {
    const { differs, folder } = view.processes;
    byId('processes').textContent = differs ?? `Real processes have taken every step, with the same states and messages. Their data is in ${folder}.`;
    byId('processes').className = differs ? 'invalid' : 'muted';
  }
  showPath();
  showProperties(violated);
  showVerdict(violated);
  const { explore, replay, check } = view.commands;
  const commands = [['open this path', explore], ['repeat it on real processes', replay], [setup.is_simulated ? 'simulate the seed that it comes from' : 'search within bounds that include it', check]];
  byId('commands').textContent = commands.filter(([, command]) => command).map(([about, command]) => `# ${about}\n${command}\n`).join('');
  for (const id of ['start', 'back']) byId(id).setAttribute('aria-disabled', !view.steps.length);
  byId('forward').setAttribute('aria-disabled', view.steps.length === longest.path.length);
  // The button that had the focus is gone. The keyboard goes on nearby.
  if (focused.isConnected) return;
  const nearby = surroundings.map(part => part?.querySelector('button')).find(Boolean);
  const near = wasInDiagram ? byId('diagram').querySelector('.current button') : nearby;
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
showIntro();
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
// The room that a text needs depends on the width. Phones also resize while they scroll.
let shownWidth = innerWidth;
addEventListener('resize', () => {
  if (!view || innerWidth === shownWidth) return redraw();
  shownWidth = innerWidth;
  clearCluster();
  show();
});
addEventListener('pagehide', () => search && fetch('/stop', { method: 'PUT', keepalive: true }));
openAddress();
