// The nodes and the messages in flight, with a button for each step that can happen next.

// The columns of a message's buttons. Any other button gets a row below them.
const MESSAGE_BUTTONS = ['deliver', 'lose', 'copy'];

// The properties that a step would violate for the first time on this path.
function newlyBroken(step, violated) {
  return step.broken.map(({ property }) => property).filter(property => !violated.has(property));
}

function stepNote(step, violated) {
  const broken = newlyBroken(step, violated);
  if (broken.length) return ` (breaks ${broken.join(', ')})`;
  return step.is_ignored ? ' (ignored)' : '';
}

// A note would change the size of a button, so the button shows it by its colour.
function stepButton([index, step], label, violated) {
  const note = stepNote(step, violated);
  const button = element('button', isolated(label));
  button.classList.toggle('breaks', newlyBroken(step, violated).length > 0);
  button.classList.toggle('ignored', step.is_ignored);
  button.classList.toggle('fault', /^(lose|copy|crashes|stops|the session)|the response is lost$/.test(label));
  button.title = [label + note, ...step.changes].join('\n');
  button.setAttribute('aria-label', step.action + note);

  const path = [...split(view.path), `${index}`];
  button.onclick = () => go(path, undefined, button.closest('.slot'));
  return button;
}

function messageItem(text, place, violated) {
  const steps = view.next.filter(([, step]) => step.message === place);
  const labelled = steps.map(next => {
    const rest = next[1].action.slice(text.length);
    const label = rest.replace(/^ is lost/, 'lose').replace(/^, and a copy stays in flight/, 'copy').replace(/^(?=;|$)/, 'deliver');
    return { next, label, column: MESSAGE_BUTTONS.indexOf(label) + 1 };
  });
  const last = MESSAGE_BUTTONS.length + 1;
  labelled.sort((one, other) => (one.column || last) - (other.column || last));
  const buttons = labelled.map(({ next, label, column }) => {
    const button = stepButton(next, label, violated);
    button.style.gridColumn = column || '1 / -1';
    return button;
  });

  const { from, at, words } = meaning(text);
  const about = element('span', [element('b', `${from} → ${at}`), ' ', theirs(words)]);
  const first = labelled[0]?.next[1];
  if (first) about.append(element('span', stepNote(first, violated), newlyBroken(first, violated).length ? 'invalid' : 'muted'));
  const choices = element('div', buttons.length ? buttons : element('span', 'waits', 'muted'), 'fates');
  return { key: text, content: [choices, about] };
}

// A step's description, short enough for a button on the card of its node.
function nodeStepLabel(name, action) {
  const label = action.replace(new RegExp(`^${name}:? | ${name}(?=( again)?:)`), '');
  return label.replace(/^crashes and recovers with (\d+ of \d+) pending/, 'crashes, keeps $1');
}

function showNode(place, violated) {
  const line = view.nodes[place];
  const name = nameOf(line);
  const card = view.cards[place] ?? cardOfLine(line);
  const before = view.cards_before[place] ?? cardOfLine(view.before[place] ?? line);

  const node = byId('nodes').children[place];
  const [heading, body, choices] = node.children;
  node.classList.toggle('leader', Boolean(card.is_leader));
  node.classList.toggle('halted', Boolean(card.is_halted));
  refill(heading, cardHeading(name, card, view.processes?.ids[name]));
  refill(body, cardBody(card, before));

  const own = view.next.filter(([, step]) => step.node === place);
  fillSlots(choices, own.map(next => {
    const label = nodeStepLabel(name, next[1].action);
    return { key: label, content: [stepButton(next, label, violated)] };
  }));
}

// Gives up the room that earlier states needed.
function clearCluster() {
  for (const id of ['nodes', 'messages', 'general']) byId(id).replaceChildren();
}

function showCluster(violated) {
  const nodes = byId('nodes');
  while (nodes.children.length > view.nodes.length) nodes.lastChild.remove();
  while (nodes.children.length < view.nodes.length) {
    nodes.append(element('div', [element('h3'), element('div', [], 'memory'), element('div', [], 'choices')], 'node'));
  }
  view.nodes.forEach((_, place) => showNode(place, violated));
  byId('legend').hidden = !view.cards.some(card => card.log);

  for (const id of ['messages-title', 'messages']) byId(id).hidden = view.cards.length === 0;
  fillSlots(byId('messages'), view.state.messages.map((text, place) => messageItem(text, place, violated)));

  const general = view.next.filter(([, step]) => step.node === null && step.message === null);
  fillSlots(byId('general'), general.map(next => ({ key: next[1].action, content: [stepButton(next, next[1].action, violated)] })));
}
