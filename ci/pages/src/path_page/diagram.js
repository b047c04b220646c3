// A path as a space-time diagram: a lane for each node, and a row for each step.

const byId = id => document.getElementById(id);
const SVG = 'http://www.w3.org/2000/svg';

function element(name, content = [], className = '') {
  const made = document.createElement(name);
  if (className) made.className = className;
  for (const part of [content].flat()) made.append(part);
  return made;
}

// What a step is about: a message that arrives, or something at one place.
function meaning(action) {
  const plain = action.replace(/; the response is lost$/, '');
  const message = /^(\S+) -> (\S+?): (.*?)(?:( is lost)|(, and a copy stays in flight))?$/s.exec(plain);
  if (message) return { from: message[1], at: message[2], words: message[3], isLost: Boolean(message[4]), isCopy: Boolean(message[5]) };
  const asked = /^client \S+ asks (\S+?)(?: again)?: (.*)$/s.exec(plain);
  if (asked) return { from: 'clients', at: asked[1], words: asked[2] };
  const place = /^(?:an operator asks )?(n\d+)\b/.exec(action);
  return { at: place?.[1], words: action, isCrash: /^n\d+ (crashes|stops for good)/.test(action) };
}

// Returns the diagram and its rows. `draw` adds the lanes, once the diagram is part of the page.
// `first` has a line for each node in the first state, if that is known. An earlier diagram `way`
// keeps its first `kept` rows, because laying out a long path again takes longer than a click may.
function pathDiagram(path, property, first = [], kept = 0, way = element('section', element('div', [], 'lanes'), 'way')) {
  const steps = path.map(step => ({ ...step, ...meaning(step.action) }));
  const known = new Map(first.map(line => /^(.*?): (.*)$/s.exec(line)?.slice(1) ?? []));
  const places = new Set([...known.keys()].filter(name => /^n\d+$/.test(name)));
  for (const { from, at, changes } of steps) {
    if (from) places.add(from);
    if (at) places.add(at);
    for (const change of changes) {
      if (isTold(change)) places.add('clients');
      const node = /^(n\d+)\b/.exec(change);
      if (node) places.add(node[1]);
    }
  }
  const lanes = [...places].sort((one, other) => (one === 'clients') - (other === 'clients') || one.localeCompare(other, 'en', { numeric: true }));
  way.firstChild.replaceChildren(...lanes.map(name => element('b', name)));
  while (way.children.length > kept + 1) way.lastChild.remove();
  const reported = new Set();
  const rows = steps.map((step, place) => {
    const said = element('div', element('div', [element('span', `${place + 1}`, 'number'), theirs(step.action)], 'action'), 'said');
    const broken = step.broken ?? [];
    for (const change of step.changes) {
      if (/^n\d+ sends /.test(change) || broken.some(it => change.startsWith(`${it.property}: `))) continue;
      said.append(change.startsWith(`${property}: `) ? element('div', quoting(change), 'broken') : state(known, change));
    }
    for (const it of broken.filter(it => !reported.has(it.property))) {
      reported.add(it.property);
      said.append(element('div', quoting(`${it.property}: ${it.why}`), 'broken'));
    }
    if (place < kept) return way.children[place + 1];
    const row = element('div', [element('div'), said], step.prefix ? 'step prefix' : 'step');
    way.append(row);
    return row;
  });
  return { way, rows, draw: () => drawLanes(way, lanes, steps, rows) };
}

function isTold(change) {
  return /^client \S+ gets /.test(change);
}

// The state of a node, with the parts that differ from before.
function state(known, change) {
  const [, node, now] = /^(?!client )([^:]+): (.*)$/s.exec(change) ?? [];
  if (!node) return element('div', quoting(change));
  const before = new Set((known.get(node) ?? '').split(/[,;] /));
  known.set(node, now);
  const parts = now.split(/([,;] )/).map((part, place) => (
    place % 2 === 1 ? part : element('bdi', part, before.has(part) ? '' : 'new')
  ));
  return element('div', [`${node}: `, ...parts], 'state');
}

function drawLanes(way, lanes, steps, rows) {
  way.querySelector('svg')?.remove();
  const lane = Math.max(36, Math.min(120, way.clientWidth / 3 / lanes.length));
  way.style.setProperty('--lanes', `${lanes.length * lane}px`);
  const svg = document.createElementNS(SVG, 'svg');
  const draw = (name, attributes) => {
    const made = document.createElementNS(SVG, name);
    for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
    svg.append(made);
  };
  const height = way.scrollHeight;
  svg.setAttribute('width', lanes.length * lane);
  svg.setAttribute('height', height);
  const x = name => (lanes.indexOf(name) + 0.5) * lane;
  const ys = rows.map(row => row.offsetTop + 14);
  for (const name of lanes) {
    draw('line', { x1: x(name), x2: x(name), y1: 28, y2: height - 8, class: 'life' });
  }
  // A lane is gold while its node leads, if the steps say so.
  steps.forEach(({ leaders = [] }, place) => {
    for (const name of leaders) draw('line', { x1: x(name), x2: x(name), y1: ys[place], y2: ys[place + 1] ?? Math.min(ys[place] + 30, height - 5), class: 'reign' });
  });
  // Messages that were sent, until they arrive.
  const sent = [];
  steps.forEach((step, place) => {
    const y = ys[place];
    if (step.from) {
      const found = sent.findIndex(({ from, to, words }) => from === step.from && to === step.at && words === step.words);
      const begins = found >= 0 ? sent[found].y : y - 10;
      if (found >= 0 && !step.isCopy) sent.splice(found, 1);
      if (step.isLost) lost(draw, x(step.from), begins, x(step.at), y, lane);
      else arrow(draw, x(step.from), begins, x(step.at), y);
    } else if (step.at) {
      if (step.isCrash) {
        draw('path', { d: `M${x(step.at) - 7} ${y - 7}l14 14m0 -14l-14 14`, class: 'crash' });
      } else {
        draw('circle', { cx: x(step.at), cy: y, r: 4.5, class: 'dot' });
      }
    }
    for (const change of step.changes) {
      const message = /^(\S+) sends (\S+?): (.*)$/s.exec(change);
      if (message) sent.push({ from: message[1], to: message[2], words: message[3], y });
      if (step.at && isTold(change)) arrow(draw, x(step.at), y, x('clients'), y + 12);
    }
  });
  // Those that never arrive end a little below.
  for (const { from, to, y } of sent) {
    const way = Math.sign(x(to) - x(from)) * 20;
    draw('path', { d: `M${x(from)} ${y}l${way} 9`, class: 'message vain' });
  }
  way.append(svg);
}

function arrow(draw, x1, y1, x2, y2) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  const wing = turn => `L${x2 - 9 * Math.cos(angle + turn)} ${y2 - 9 * Math.sin(angle + turn)}`;
  draw('path', { d: `M${x1} ${y1}L${x2} ${y2}${wing(0.4)}M${x2} ${y2}${wing(-0.4)}`, class: 'message' });
}

// A message that is lost ends before the lane that it was meant for, and on no other.
function lost(draw, x1, y1, x2, y2, lane) {
  const share = 1 - lane / 2 / Math.max(Math.abs(x2 - x1), lane);
  const [x, y] = [x1 + (x2 - x1) * share, y1 + (y2 - y1) * share];
  draw('path', { d: `M${x1} ${y1}L${x} ${y}`, class: 'message vain' });
  draw('path', { d: `M${x - 4} ${y - 4}l8 8m0 -8l-8 8`, class: 'crash' });
}
