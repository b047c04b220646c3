// The last episode of a run in virtual time. Each node has a lane, and each event a row, because
// many events have the same time.

const EPISODE_ROWS_MAX = 800;
const EPISODE_LANE = 250;
const EPISODE_MARGIN = 190;
const EPISODE_HEAD = 34;
const EPISODE_LETTERS = 36;
const MESSAGE_ROW = 7;
const LABEL_ROW = 16;

const FATES = {
  delivered: 'delivered',
  late: 'delivered late, after its sender had given up the connection',
  lost: 'lost',
  held: 'still held at the end',
};

const laneX = node => EPISODE_MARGIN + node * EPISODE_LANE;

// Returns the words for an event and the lane that gets them. Without a lane, they go in the margin.
function labelOf(event, calls, names) {
  switch (event.event) {
    case 'part': return { words: event.name };
    case 'jump': return { words: `+${lengthOf(event.ms)} at once` };
    case 'call': return { node: event.node, words: event.says };
    case 'outcome': {
      const call = calls.get(event.call);
      return call && { node: call.node, words: `${event.kind} ${event.says} (${call.says})`, kind: event.kind };
    }
    case 'timer': return { node: event.node, words: 'timer' };
    case 'sever': return { node: event.from, words: `loses its connection to ${names[event.to]}` };
    case 'stall': return { node: event.node, words: 'hangs in a call on its files' };
    case 'restart': return { node: event.node, words: event.lost_power ? 'loses power, and restarts' : 'is killed, and restarts' };
    case 'cut': {
      const links = event.links.map(([from, to]) => `${names[from]}→${names[to]}`);
      return { node: 0, words: links.length > 0 ? `held: ${links.join(' ')}` : 'no link is held', isWide: true };
    }
    case 'pause': return event.node === null ? { words: 'the pause ends' } : { node: event.node, words: 'is paused' };
    default: return undefined;
  }
}

function drawLabel(event, { node, words, kind = '', isWide }, y) {
  const parts = [shape('title', {}, `${timeOf(event.at_ms)}: ${words}`)];
  if (node === undefined) {
    parts.push(shape('text', { x: 62, y: y + 4 }, words));
  } else {
    if (!isWide) parts.push(shape('circle', { cx: laneX(node), cy: y, r: 3.5 }));
    parts.push(shape('text', { x: laneX(node) + 8, y: y + 4 }, isWide ? words : withoutMiddle(words, EPISODE_LETTERS)));
  }
  return shape('g', { class: `${event.event} ${kind}` }, parts);
}

function drawMessage({ from, to, at_ms: at, sent_ms: sent, bytes, fate }, sentY, y, names) {
  const what = bytes === null ? 'the end of a connection' : `${bytes} bytes`;
  const title = `${names[from]} to ${names[to]}: ${what}, ${FATES[fate]}, after ${lengthOf(at - sent)}`;
  // A message that has not arrived ends short of its receiver.
  const hasArrived = fate === 'delivered' || fate === 'late';
  const end = laneX(to) + (hasArrived ? 0 : Math.sign(from - to) * 24);
  const line = { x1: laneX(from), y1: sentY, x2: end, y2: y, 'marker-end': 'url(#message-tip)' };
  const wasHeld = fate === 'delivered' && at > sent + 1;
  return shape('line', { ...line, class: `${fate} ${wasHeld ? 'waited' : ''} ${bytes === null ? 'end' : ''}` }, shape('title', {}, title));
}

// Draws the events from the position `first` on.
function drawEpisode({ nodes: names, events }, first) {
  const calls = new Map(events.filter(({ event }) => event === 'call').map(call => [call.call, call]));
  const [rows, messages, labels] = [[], [], []];
  const wide = laneX(names.length) + 20;
  let y = EPISODE_HEAD;
  let shownTime = '';

  for (let place = first; place < events.length; place += 1) {
    const event = events[place];
    const label = labelOf(event, calls, names);
    y += label ? LABEL_ROW : MESSAGE_ROW;
    rows[place] = y;
    if (event.event === 'message') messages.push(drawMessage(event, rows[event.sent_after] ?? EPISODE_HEAD, y, names));
    if (event.event === 'part') labels.push(shape('line', { class: 'rule', x1: 0, x2: wide, y1: y - 9, y2: y - 9 }));
    if (!label) continue;

    labels.push(drawLabel(event, label, y));
    if (timeOf(event.at_ms) !== shownTime) {
      shownTime = timeOf(event.at_ms);
      labels.push(shape('text', { class: 'time', x: 0, y: y + 4 }, shownTime));
    }
  }

  const height = y + LABEL_ROW;
  const lanes = names.flatMap((name, node) => [
    shape('text', { class: 'name', x: laneX(node), y: 18 }, name),
    shape('line', { class: 'rule', x1: laneX(node), x2: laneX(node), y1: EPISODE_HEAD - 8, y2: height }),
  ]);
  const tip = { id: 'message-tip', viewBox: '0 0 8 8', refX: 8, refY: 4, markerWidth: 6, markerHeight: 6, markerUnits: 'userSpaceOnUse', orient: 'auto' };
  const marker = shape('marker', tip, shape('path', { d: 'M 0 0 L 8 4 L 0 8 z' }));
  return shape('svg', { width: wide, height, role: 'img', 'aria-label': 'The events of the last episode' }, [marker, ...lanes, ...messages, ...labels]);
}

if (episode) {
  const first = Math.max(0, episode.events.length - EPISODE_ROWS_MAX);
  const omitted = first > 0 ? ` The first ${first} events are only in episode.json.` : '';
  const legend = 'Time runs downwards. An arrow is a message: grey if it arrived at once, amber if it was held, red if it came late '
    + `from a connection that its sender had given up, and dashed if it was lost or is still held. Point at anything for details.${omitted}`;
  byId('episode').append(
    element('h2', `The last episode, number ${episode.number}: ${episode.kind}`),
    element('p', legend, { className: 'muted' }),
    element('div', drawEpisode(episode, first), { className: 'scroll' }),
  );
}
