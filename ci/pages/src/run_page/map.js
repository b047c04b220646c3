// The services and their edges: callers on the left, and the services that they call on the right.

const BOX_HEIGHT = 54;
const NAME_LETTER_WIDTH = 9;
const LETTER_WIDTH = 7;
const LETTERS_MAX = 26;
const COLUMN_GAP = 84;
const ROW_GAP = 16;

// No service has a space in its name.
const CLIENTS = 'the clients';

function shape(name, attributes = {}, content = []) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [attribute, value] of Object.entries(attributes)) made.setAttribute(attribute, value);
  made.append(...[content].flat());
  return made;
}

const serviceOf = name => verdict.services.find(service => service.nodes.includes(name))?.name ?? name;

// The services and the edges that a fault has hit. An edge is `caller->callee`.
function placesHit({ fault, targets = [] }) {
  const isOnClients = ['client-cut', 'late-answers', 'lost-answers'].includes(fault);
  return targets.map(target => {
    if (isEdge(target)) return target.split('->').map(serviceOf).join('->');
    return isOnClients ? `${CLIENTS}->${serviceOf(target)}` : serviceOf(target);
  });
}

function faultsOn(place) {
  const hits = verdict.faults.filter(fault => fault.effective && placesHit(fault).includes(place));
  const counts = new Map();
  for (const { fault } of hits) counts.set(fault, (counts.get(fault) ?? 0) + 1);
  return {
    count: hits.length,
    words: [...counts].map(([kind, times]) => (times > 1 ? `${kind} ×${times}` : kind)).join(', '),
    isClosest: hits.some(({ id }) => id === circumstances?.faults[0]?.id),
  };
}

// Observed edges come first, so that they decide the columns.
function mapEdges() {
  const all = new Map();
  const names = [CLIENTS, ...verdict.services.map(({ name }) => name)];
  const add = (from, to, more) => {
    const name = `${from}->${to}`;
    if (names.includes(from) && names.includes(to)) all.set(name, { name, from, to, ...all.get(name), ...more });
  };
  for (const { name, clients } of verdict.services) if (clients) add(CLIENTS, name, { isUsed: true });
  for (const { from, to, connections } of verdict.edges ?? []) add(from, to, { isUsed: true, connections });
  for (const { name, depends_on: others = [] } of verdict.services) for (const other of others) add(name, other, { isDeclared: true });
  for (const place of verdict.faults.filter(fault => fault.effective).flatMap(placesHit)) if (isEdge(place)) add(...place.split('->'), { isUsed: true });
  return [...all.values()];
}

// Each service is right of all its callers, except for an edge that would close a circle.
function assignColumns(boxes, edges) {
  const forward = [];
  const reaches = (from, to, seen = new Set()) => from === to
    || (!seen.has(from) && seen.add(from) && forward.some(edge => edge.from === from && reaches(edge.to, to, seen)));
  for (const edge of edges) if (!reaches(edge.to, edge.from)) forward.push(edge);
  for (let round = 0; round < boxes.size; round += 1) {
    for (const { from, to } of forward) boxes.get(to).column = Math.max(boxes.get(to).column, boxes.get(from).column + 1);
  }
}

// An edge gets a slot in each column that it passes, so that it never runs behind a box.
function layOut(boxes, edges) {
  const slots = [...boxes.values()];
  for (const edge of edges) {
    const [left, right] = [boxes.get(edge.from), boxes.get(edge.to)].sort((one, other) => one.column - other.column);
    edge.route = [left];
    for (let column = left.column + 1; column < right.column; column += 1) edge.route.push({ column, height: 4, width: 0, before: [] });
    slots.push(...edge.route.slice(1));
    edge.route.push(right);
    edge.route.slice(1).forEach((slot, place) => slot.before.push(edge.route[place]));
  }

  const columns = Array.from({ length: 1 + Math.max(...slots.map(slot => slot.column)) }, (_, column) => slots.filter(slot => slot.column === column));
  const heightOf = column => column.reduce((sum, slot) => sum + slot.height + ROW_GAP, 0);
  const height = Math.max(...columns.map(heightOf));
  const level = ({ before }) => (before.length > 0 ? before.reduce((sum, slot) => sum + slot.y, 0) / before.length : height);
  let left = 2;
  for (const column of columns.filter(all => all.length > 0)) {
    const wide = Math.max(...column.map(slot => slot.width));
    let top = (height - heightOf(column) + ROW_GAP) / 2;
    for (const slot of column.sort((one, other) => level(one) - level(other))) {
      Object.assign(slot, { left, right: left + wide, y: top + slot.height / 2 });
      top += slot.height + ROW_GAP;
    }
    left += wide + COLUMN_GAP;
  }
  return { width: left - COLUMN_GAP + 2, height };
}

// The edges of one side of a box meet it at different heights, in the order of their other ends.
function meetingPoint(edge, edges, end, next) {
  const box = edge.route.at(end);
  const all = edges.filter(other => other.route.at(end) === box).sort((one, other) => one.route.at(next).y - other.route.at(next).y);
  return box.y + ((all.indexOf(edge) + 1) / (all.length + 1) - 0.5) * BOX_HEIGHT;
}

function drawEdge(edge, edges) {
  const { route, name } = edge;
  const levels = [meetingPoint(edge, edges, 0, 1), ...route.slice(1, -1).map(slot => slot.y), meetingPoint(edge, edges, -1, -2)];
  let line = `M ${route[0].right} ${levels[0]}`;
  for (let place = 1; place < route.length; place += 1) {
    const { left, right } = route[place];
    const middle = left - COLUMN_GAP / 2;
    line += ` C ${middle} ${levels[place - 1]} ${middle} ${levels[place]} ${left} ${levels[place]}`;
    if (place < route.length - 1) line += ` H ${right}`;
  }

  const hits = faultsOn(name);
  const arrow = route[0].name === edge.from ? 'marker-end' : 'marker-start';
  const parts = [shape('title', {}, [name, hits.words].filter(Boolean).join(': ')), shape('path', { d: line, [arrow]: 'url(#arrow)' })];
  if (hits.count > 0) {
    // At a quarter of the curve, where edges that cross are still apart.
    const [cx, cy] = [route[0].right + 0.3 * COLUMN_GAP, levels[0] + 0.16 * (levels[1] - levels[0])];
    parts.push(shape('circle', { cx, cy, r: 8 }), shape('text', { x: cx, y: cy + 4 }, String(hits.count)));
  }
  return shape('g', { class: `${edge.isUsed ? '' : 'declared'} ${hits.isClosest ? 'closest' : ''}` }, parts);
}

function newBox({ name, nodes = [], once }) {
  const hits = faultsOn(name);
  const about = once ? 'runs once' : nodes.length > 1 ? `${nodes.length} nodes` : '';
  const lines = [name === CLIENTS ? 'clients' : name, about, hits.words].filter(Boolean);
  const widths = lines.map((line, place) => Math.min(LETTERS_MAX, line.length) * (place === 0 ? NAME_LETTER_WIDTH : LETTER_WIDTH));
  const kind = name === CLIENTS ? 'clients' : once ? 'once' : hits.isClosest ? 'closest' : '';
  return { name, lines, kind, column: name === CLIENTS ? 0 : 1, before: [], height: BOX_HEIGHT, width: Math.max(...widths) + 24 };
}

function drawBox({ lines, kind, left, right, y }) {
  const words = lines.map((line, place) => shape('text', {
    class: place === 0 ? 'name' : 'muted',
    x: (left + right) / 2,
    y: y + 4 + (place - (lines.length - 1) / 2) * 15,
  }, withoutMiddle(line, LETTERS_MAX)));
  const frame = shape('rect', { x: left, y: y - BOX_HEIGHT / 2, width: right - left, height: BOX_HEIGHT, rx: 6 });
  return shape('g', { class: kind }, [shape('title', {}, lines.join('\n')), frame, ...words]);
}

function drawMap(allEdges) {
  const hasClients = allEdges.some(edge => edge.from === CLIENTS);
  const boxes = new Map([...(hasClients ? [{ name: CLIENTS }] : []), ...verdict.services].map(service => [service.name, newBox(service)]));
  // The table has the edges between the nodes of one service.
  const edges = allEdges.filter(({ from, to }) => from !== to);
  assignColumns(boxes, edges);
  const size = layOut(boxes, edges);

  const tip = { id: 'arrow', viewBox: '0 0 8 8', refX: 8, refY: 4, markerWidth: 8, markerHeight: 8, markerUnits: 'userSpaceOnUse', orient: 'auto-start-reverse' };
  return shape('svg', { id: 'map', ...size, role: 'img', 'aria-label': 'The services and their edges' }, [
    shape('marker', tip, shape('path', { d: 'M 0 0 L 8 4 L 0 8 z' })),
    ...edges.map(edge => drawEdge(edge, edges)),
    ...[...boxes.values()].map(drawBox),
  ]);
}

if (verdict.services?.length > 0) {
  const edges = mapEdges();
  const beside = element('div', element('div', drawMap(edges), { className: 'scroll' }), { className: 'beside' });
  const rows = [
    ...verdict.services.filter(({ once }) => !once).map(({ name }) => [name, '', faultsOn(name).words]),
    ...edges.filter(edge => edge.isUsed).map(({ name, connections }) => [name.replace(CLIENTS, 'clients'), connections ?? '', faultsOn(name).words]),
  ];
  table(beside, '', ['service or edge', 'connections', 'faults'], rows.map(cells => ({ cells })));

  const closest = beside.querySelector('.closest') ? ' Red marks the first fault of the list above, which is a lead and not a proof.' : '';
  const legend = `A solid arrow is a call that was observed, with the number of faults on it. A dashed one is only in depends-on.${closest}`;
  byId('services').append(element('h2', 'Services'), beside, element('p', legend, { className: 'muted' }));
}
