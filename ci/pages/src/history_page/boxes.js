// Operations that cannot all be right: a box for each, and for a cycle an arrow from each to
// the next, with the reason on it.

const { witness, operations, faults, facts, next, explanation } = readData();

const byId = id => document.getElementById(id);

function html(name, attributes, ...children) {
  const element = Object.assign(document.createElement(name), attributes);
  element.append(...children);
  return element;
}

const links = witness.links ?? [];
const show = value => theirs(written(value));

function micro([f, key, value]) {
  const [one, other] = f === 'r' ? [show(key), show(value)] : [show(value), show(key)];
  return f === 'r' ? ['read key ', one, ': ', other] : [`${f === 'w' ? 'write' : f} `, one, ' to key ', other];
}

function single({ f, value, seen }, key) {
  const parts = [theirs(f)];
  if (key !== undefined && key !== null) parts.push(' (key ', show(key), ')');
  if (value !== 'nil') parts.push(' ', theirs(value));
  if (seen !== undefined) parts.push(' -> ', theirs(seen));
  return parts;
}

const boxName = place => `${witness.transactions ? 'T' : 'O'}${place + 1}`;

const boxes = operations.map((operation, place) => {
  const seconds = ns => `${(ns / 1e9).toFixed(6)} s`;
  const { client, node, invoked, invoked_ns: from, completed_ns: until, ending } = operation;
  const ended = { fail: 'aborted', info: 'outcome unknown' }[ending];
  const about = [client, node, ended, operation.place_in_file ?? `event ${invoked}`,
    operation.times_in_file ?? (until > 0 && `${seconds(from)} to ${seconds(until)}`)].filter(Boolean).join(', ');
  const micros = witness.transactions?.[place]?.value;
  const lines = micros ? micros.map(micro) : [single(operation, witness.operations[place].key ?? witness.key)];
  const used = at => links.some(({ from, to, micros }) =>
    (from === place + 1 && micros?.[0] === at) || (to === place + 1 && micros?.[1] === at));
  const list = lines.map((line, at) => html('li', { className: used(at) ? 'used' : '' }, ...line));
  const name = html('h2', {}, boxName(place), html('span', { className: 'muted' }, theirs(about)));
  return html('article', { className: 'box' }, name, html('ol', {}, ...list));
});

const reasons = [witness.why].flat();
const edges = links.map(({ kind }, place) => html('p', { className: 'edge' }, html('b', {}, kind), ' ', ...quoting(reasons[place])));

const ring = byId('ring');
const arrows = byId('arrows');

// From the top left to the right, down there, and back up on the left; in one column where there
// is no room for more.
function arrange() {
  const isWide = ring.clientWidth >= 900;
  const inOrder = boxes.slice(0, links.length).flatMap((box, place) => [box, edges[place]]);
  const half = 2 * Math.ceil(links.length / 2) + 1;
  const columns = isWide
    ? [[inOrder[0], ...inOrder.slice(half + 1).reverse()], [edges[0], inOrder[half]], inOrder.slice(2, half)]
    : [inOrder];
  ring.className = isWide ? 'wide' : '';
  ring.replaceChildren(arrows, ...columns.map(column => html('div', { className: 'column' }, ...column)));
  draw(isWide);
}

function draw(isWide) {
  const origin = ring.getBoundingClientRect();
  const place = element => {
    const { left, right, top, bottom } = element.getBoundingClientRect();
    return { left: left - origin.left, right: right - origin.left, top: top - origin.top, bottom: bottom - origin.top };
  };
  const drawn = [];
  const path = (d, className = '') => {
    const element = document.createElementNS(arrows.namespaceURI, 'path');
    element.setAttribute('d', d);
    element.setAttribute('class', className);
    drawn.push(element);
  };
  const head = (x, y, right, down) =>
    path(`M${x},${y}L${x - 9 * right + 4 * down},${y - 9 * down + 4 * right}L${x - 9 * right - 4 * down},${y - 9 * down - 4 * right}Z`, 'head');
  const middle = ({ top, bottom }) => (top + bottom) / 2;
  // Beside each other, where a line begins and ends at the operation that it is about, or below
  // each other.
  const join = (one, other, hasHead, operation) => {
    const [from, to] = [place(one), place(other)];
    const row = operation ? middle(place(operation)) : undefined;
    const within = (y, { top, bottom }) => Math.min(Math.max(y, top + 14), bottom - 14);
    const right = to.left >= from.right ? 1 : to.right <= from.left ? -1 : 0;
    if (right === 0) {
      const x = (Math.max(from.left, to.left) + Math.min(from.right, to.right)) / 2;
      const [y1, y2] = to.top >= from.bottom ? [from.bottom, to.top] : [from.top, to.bottom];
      path(`M${x},${y1}V${y2}`);
      if (hasHead) head(x, y2, 0, Math.sign(y2 - y1));
      return;
    }
    const [x1, x2] = right > 0 ? [from.right, to.left] : [from.left, to.right];
    const [y1, y2] = hasHead
      ? [middle(from), within(row ?? middle(from), to)]
      : [within(row ?? middle(to), from), middle(to)];
    path(`M${x1},${y1}C${(x1 + x2) / 2},${y1} ${(x1 + x2) / 2},${y2} ${x2},${y2}`);
    if (hasHead) head(x2, y2, right, 0);
  };
  edges.forEach((edge, number) => {
    const next = (number + 1) % edges.length;
    const [one, other] = links[number].micros ?? [];
    join(boxes[number], edge, false, boxes[number].querySelectorAll('li')[one]);
    if (isWide || next > 0) {
      join(edge, boxes[next], true, boxes[next].querySelectorAll('li')[other]);
      return;
    }
    const [from, to] = [place(edge), place(boxes[0])];
    path(`M${from.left},${middle(from)}H8V${to.top + 16}H${to.left}`);
    head(to.left, to.top + 16, 1, 0);
  });
  arrows.replaceChildren(...drawn);
}

byId('why').replaceChildren(...quoting(explanation));
for (const { name, value } of facts) byId('facts').append(html('div', {}, html('dt', {}, name), html('dd', {}, theirs(value))));
for (const { about, command } of next) byId('next').append(html('p', {}, `${about}: `, html('code', {}, command)));
byId('others').append(...boxes.slice(links.length));
byId('reasons').append(...[...reasons, ...(witness.steps ?? [])].slice(links.length || 1).map(why => html('li', {}, ...quoting(why))));
if (links.length > 0) {
  // At once, since a page that nobody looks at may never have a frame.
  arrange();
  // Its height changes with what is arranged.
  new ResizeObserver(() => requestAnimationFrame(arrange)).observe(ring);
}
