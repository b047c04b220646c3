// The plots: one canvas, one stretch of time, which everything on it shares.

const { verdict, gathered, logs, episode, merged_lines: mergedLines, ...sentences } = JSON.parse(document.getElementById('data').textContent);
const byId = id => document.getElementById(id);

const withHost = node => (Object.hasOwn(verdict.hosts ?? {}, node) ? `${node} (${verdict.hosts[node]})` : node);
const isEdge = target => target.includes('->');

const count = gathered.begins.length;
const begins = new Float64Array(count);
const took = new Float64Array(count);
{
  let at = 0;
  for (let i = 0; i < count; i += 1) {
    at += gathered.begins[i];
    begins[i] = at / 1000;
    took[i] = gathered.took[i] / 1000;
  }
}

const OUTCOMES = ['ok', 'fail', 'info'];
const whole = Math.max(gathered.length_ms, 1);
const view = { from: 0, until: whole };
const shown = { outcomes: [true, true, true], function: -1, node: -1, key: -1, process: -1 };

const canvas = byId('plots');
const paint = canvas.getContext('2d');

// Above the plots each node has a lane with its faults, and a line under them while it leads. So has
// each edge that a fault has hit. Each kind has a colour of its own, which none of the outcomes has.
const LANE = 19;
const BAR = 12;
const ROLE_LINE = 3;
const HUES = [265, 160, 320, 90, 190, 55, 235, 130];
const kinds = [...new Set(gathered.faults.map(fault => fault.kind))];
const USUAL = ['kill', 'pause', 'partition'];
const others = kinds.filter(kind => !USUAL.includes(kind));
const hue = kind => HUES[USUAL.includes(kind) ? USUAL.indexOf(kind) : USUAL.length + others.indexOf(kind) % (HUES.length - USUAL.length)];

const faultColour = (kind, opacity) => `hsl(${hue(kind)} 60% 50% / ${opacity})`;

const namedNodes = gathered.services.length > 0
  ? gathered.services.flatMap(service => service.nodes)
  : Array.from({ length: verdict.nodes ?? 0 }, (_, index) => `n${index + 1}`);

function lanesOf({ kind, targets }) {
  const hit = targets.filter(target => namedNodes.includes(target) || isEdge(target));
  return hit.length > 0 ? hit : [kind];
}

const commands = [
  ...gathered.commands.map(command => ({ ...command, lane: `step: ${command.name}` })),
  ...gathered.maintenance.map(command => ({ ...command, lane: `maintenance: ${command.name}` })),
];

const rounds = verdict.rounds ?? [];

const faultLanes = gathered.faults.flatMap(lanesOf);
const lanes = [...new Set([
  ...(rounds.length > 0 ? ['scenario'] : []),
  ...namedNodes,
  ...gathered.leaders.map(({ node }) => node),
  ...faultLanes.filter(isEdge).sort(),
  ...faultLanes,
  ...commands.map(command => command.lane),
])];

// Left of the plots stand their scales, and the names of the lanes.
const FONT = '11px system-ui, sans-serif';
paint.font = FONT;
const widestLane = Math.max(0, ...lanes.map(name => paint.measureText(withHost(name)).width));
const LEFT = Math.round(Math.max(74, Math.min(widestLane + 12, 220, window.innerWidth / 3)));
const TOP = 22 + lanes.length * LANE;
const PANELS = [
  { name: 'latency', from: TOP, height: 270 },
  { name: 'operations/s', from: TOP + 296, height: 110 },
  { name: 'took effect', from: TOP + 430, height: 50 },
];

// Colours that depend on the scheme are known to elements alone.
const colours = {};
function readColours() {
  const probe = document.createElement('i');
  document.body.append(probe);
  for (const name of ['ok', 'fail', 'info', 'ink', 'muted', 'line', 'ground', 'refuted', 'fault', 'fault-line']) {
    probe.style.color = `var(--${name})`;
    colours[name] = getComputedStyle(probe).color;
  }
  probe.remove();
}

// Read once for each drawing: to ask an element for it takes longer than to place a point.
let across = 0;
const width = () => across;
const x = ms => LEFT + (ms - view.from) / (view.until - view.from) * (width() - LEFT - 8);
const timeAt = pixel => view.from + (pixel - LEFT) / (width() - LEFT - 8) * (view.until - view.from);

// Latencies differ by orders of magnitude.
const LEAST = 0.05;
const MOST = Math.max(10, took.reduce((most, one) => Math.max(most, one), 0) * 1.2);
function latencyY(ms) {
  const { from, height } = PANELS[0];
  const share = Math.log(Math.max(ms, LEAST) / LEAST) / Math.log(MOST / LEAST);
  return from + height * (1 - share);
}

const isFiltered = () => shown.function >= 0 || shown.node >= 0 || shown.key >= 0 || shown.process >= 0;

function isShown(i) {
  return shown.outcomes[gathered.outcomes[i]]
    && (shown.function < 0 || gathered.function_of[i] === shown.function)
    && (shown.node < 0 || gathered.node_of[i] === shown.node)
    && (shown.key < 0 || gathered.key_of[i] === shown.key)
    && (shown.process < 0 || gathered.process_of[i] === shown.process);
}

// The first operation that begins at this time or later.
function firstFrom(ms) {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (begins[middle] < ms) low = middle + 1;
    else high = middle;
  }
  return low;
}

const longest = took.reduce((most, one) => Math.max(most, one), 0);

function seconds(ms) {
  const span = view.until - view.from;
  const digits = span > 10000 ? 0 : span > 1000 ? 1 : span > 100 ? 2 : 3;
  return `${(ms / 1000).toFixed(digits)} s`;
}

// The labels of this drawing. One that would overlap an earlier one is left out.
const LINE_HEIGHT = 11;
let placedLabels = [];

function text(words, at, y, colour = colours.muted, align = 'left') {
  const length = paint.measureText(words).width;
  const left = at - length * { left: 0, center: 0.5, right: 1 }[align];
  const right = left + length;
  if (placedLabels.some(other => Math.abs(other.y - y) < LINE_HEIGHT && other.left < right && left < other.right)) return;

  placedLabels.push({ left, right, y });
  paint.fillStyle = colour;
  paint.textAlign = align;
  paint.fillText(words, at, y);
}

// Names that differ only at their end, as the nodes of a service do, stay different.
function withoutMiddle(name, kept) {
  return kept >= name.length ? name : `${name.slice(0, Math.ceil(kept / 2))}…${name.slice(name.length - Math.floor(kept / 2))}`;
}

function fitted(name, room) {
  let kept = name.length;
  while (kept > 2 && paint.measureText(withoutMiddle(name, kept)).width > room) kept -= 1;
  return withoutMiddle(name, kept);
}

// The first of these words for which a bar has room.
function labelBar(choices, left, wide, top) {
  const words = choices.find(choice => paint.measureText(choice).width + 4 < wide);
  if (words) text(words, left + 2, top + 10, colours.ink);
}

// Most bars are too short for their names.
function showLegend() {
  const entries = kinds.map(kind => [kind, faultColour(kind, 0.6), BAR]);
  if (gathered.leaders.length > 0) entries.unshift(['leader', 'var(--ink)', ROLE_LINE]);
  for (const [name, background, height] of entries) {
    const swatch = document.createElement('i');
    Object.assign(swatch.style, { background, height: `${height}px` });
    const entry = document.createElement('span');
    entry.append(swatch, name);
    byId('legend').append(entry);
  }
}
showLegend();

function drawLanes() {
  lanes.forEach((name, lane) => {
    text(fitted(withHost(name), LEFT - 8), LEFT - 6, 12 + lane * LANE, colours.muted, 'right');
    paint.fillStyle = colours.line;
    paint.fillRect(LEFT, 1 + BAR + ROLE_LINE + lane * LANE, width() - LEFT - 8, 1);
  });
  drawRounds();
  drawCommands();
}

function drawLeaders() {
  for (const { node, epoch, from_ms: begins, until_ms: ends } of gathered.leaders) {
    const [left, right] = [Math.max(x(begins), LEFT), Math.min(x(ends ?? whole), width())];
    if (right <= left) continue;
    const top = 2 + lanes.indexOf(node) * LANE;
    paint.fillStyle = colours.ink;
    paint.fillRect(left, top + BAR, Math.max(right - left, 1), ROLE_LINE);
    if (epoch > 0) labelBar([`leads in term ${epoch}`], left, right - left, top);
  }
}

// The round of the violation has a frame, which is dashed for a guess. One that missed a wait is pale.
function drawRounds() {
  const top = 2;
  const failed = rounds[verdict.failed_in?.suspects[0]];
  for (const round of rounds) {
    const left = Math.max(x(round.from_ms), LEFT);
    const wide = Math.min(x(round.until_ms), width()) - left;
    if (wide < 0) continue;

    paint.fillStyle = `hsl(210 25% 55% / ${round.missed_step ? 0.15 : 0.45})`;
    paint.fillRect(left, top, Math.max(wide, 1), BAR);
    if (round === failed) {
      paint.strokeStyle = colours.ink;
      paint.setLineDash(verdict.failed_in.guess ? [3, 3] : []);
      paint.strokeRect(left, top, wide, BAR);
      paint.setLineDash([]);
    }
  }

  // Rounds of one scenario in a row share its name.
  let first = null;
  rounds.forEach((round, index) => {
    first ??= round;
    if (rounds[index + 1]?.scenario === round.scenario) return;
    const left = Math.max(x(first.from_ms), LEFT);
    const numbers = first === round ? `round ${round.round}` : `rounds ${first.round}–${round.round}`;
    labelBar([`${round.scenario}, ${numbers}`, round.scenario], left, Math.min(x(round.until_ms), width()) - left, top);
    first = null;
  });
}

// A command that failed has the colour of an unknown outcome.
function drawCommands() {
  for (const command of commands) {
    const [left, right] = [x(command.from_ms), x(command.until_ms)];
    if (right < LEFT || left > width()) continue;
    const begin = Math.max(left, LEFT);
    const wide = Math.max(right - begin, 2);
    const lane = lanes.indexOf(command.lane);
    paint.fillStyle = command.ok ? colours['fault-line'] : colours.info;
    paint.fillRect(begin, 2 + lane * LANE, wide, BAR);
    text(command.node, begin + wide + 2, 12 + lane * LANE);
  }
}

function drawFaults() {
  const { from, height } = PANELS.at(-1);
  for (const fault of gathered.faults) {
    const { kind, label, from_ms: begins, until_ms: ends } = fault;
    const [left, right] = [x(begins), x(ends ?? whole)];
    if (right < LEFT || left > width()) continue;
    const begin = Math.max(left, LEFT);
    const wide = Math.max(right - begin, 1);
    paint.fillStyle = faultColour(kind, 0.1);
    paint.fillRect(begin, TOP, wide, from + height - TOP);
    for (const name of lanesOf(fault)) {
      const top = 2 + lanes.indexOf(name) * LANE;
      paint.fillStyle = faultColour(kind, 0.6);
      paint.fillRect(begin, top, Math.max(wide, 2), BAR);
      // A bar says what the name of its lane does not.
      labelBar([name === kind ? label.slice(kind.length).trim() : kind], begin, wide, top);
    }
  }
  for (const { from_ms: begins, until_ms: ends } of gathered.outages) {
    const [left, right] = [Math.max(x(begins), LEFT), x(ends)];
    if (right < LEFT || left > width()) continue;
    paint.strokeStyle = colours.refuted;
    paint.strokeRect(left, TOP + 1, Math.max(right - left, 1), from + height - TOP - 2);
    const words = 'outage without a fault';
    text(words, Math.max(LEFT, Math.min(left + 4, width() - paint.measureText(words).width - 4)), TOP + 24, colours.refuted);
  }
  if (gathered.refuted !== null) {
    const at = x(gathered.refuted);
    paint.fillStyle = colours.refuted;
    if (at >= LEFT) paint.fillRect(at, TOP, 2, from + height - TOP);
  }
}

function drawLatencies() {
  for (const ms of [0.1, 1, 10, 100, 1000, 10000]) {
    if (ms > MOST) break;
    const y = latencyY(ms);
    paint.fillStyle = colours.line;
    paint.fillRect(LEFT, y, width() - LEFT - 8, 1);
    text(ms < 1000 ? `${ms} ms` : `${ms / 1000} s`, LEFT - 6, y + 4, colours.muted, 'right');
  }
  const first = firstFrom(view.from - longest);
  const after = firstFrom(view.until);
  const size = after - first > 20000 ? 1.5 : 2.5;
  let seen = 0;
  // Where many operations meet in a point, one is drawn.
  const [columns, down] = [Math.ceil(width()) + 1, PANELS[0].from + PANELS[0].height + 1];
  const drawn = new Uint8Array(columns * down);
  // What failed stands above what is usual.
  for (const outcome of [0, 1, 2]) {
    paint.fillStyle = colours[OUTCOMES[outcome]];
    for (let i = first; i < after; i += 1) {
      if (gathered.outcomes[i] !== outcome || !isShown(i)) continue;
      const at = x(begins[i]);
      if (at < LEFT) continue;
      seen += 1;
      const y = latencyY(took[i]);
      const point = Math.floor(y) * columns + Math.floor(at);
      if (drawn[point] === outcome + 1) continue;
      drawn[point] = outcome + 1;
      paint.fillRect(at - size / 2, y - size / 2, size, size);
    }
  }
  if (!isFiltered()) drawQuantiles();
  return seen;
}

function drawQuantiles() {
  const length = whole / gathered.parts.length;
  let legend = LEFT + paint.measureText('latency').width + 14;
  for (const [name, dash] of [['p50', []], ['p95', [5, 3]], ['p99', [2, 3]]]) {
    paint.strokeStyle = colours.ink;
    paint.setLineDash(dash);
    paint.beginPath();
    paint.moveTo(legend, TOP - 7);
    paint.lineTo(legend + 22, TOP - 7);
    text(name, legend + 26, TOP - 4, colours.ink);
    legend += 56;
    let isOpen = false;
    gathered.parts.forEach((part, place) => {
      const at = x((place + 0.5) * length);
      if (part.ok === 0 || at < LEFT || at > width()) { isOpen = false; return; }
      const y = latencyY(part[name] / 1000);
      if (isOpen) paint.lineTo(at, y);
      else paint.moveTo(at, y);
      isOpen = true;
    });
    paint.stroke();
  }
  paint.setLineDash([]);
}

canvas.style.height = `${TOP + 500}px`;

// What ended in each stretch of the view: of all where all are here, else of the
// parts that were summed up.
function sums() {
  if (gathered.left_out > 0 && !isFiltered()) {
    const length = whole / gathered.parts.length;
    return gathered.parts.map((part, place) => ({ from: place * length, length, counts: [part.ok, part.fail, part.info] }));
  }
  const pieces = Math.max(20, Math.min(200, Math.floor((width() - LEFT) / 6)));
  const length = (view.until - view.from) / pieces;
  const all = Array.from({ length: pieces }, (_, place) => ({ from: view.from + place * length, length, counts: [0, 0, 0] }));
  for (let i = firstFrom(view.from - longest); i < count && begins[i] < view.until; i += 1) {
    const place = Math.floor((begins[i] + took[i] - view.from) / length);
    if (place >= 0 && place < pieces && isShown(i)) all[place].counts[gathered.outcomes[i]] += 1;
  }
  return all;
}

const total = counts => counts[0] + counts[1] + counts[2];

const highest = bars => Math.max(0, ...bars.map(({ counts }) => total(counts)));
const isPressure = bar => bar.from < (gathered.pressure_end_ms ?? -Infinity);
const isFinal = bar => bar.from + bar.length > (gathered.final_reads_ms ?? Infinity);

// The first race of clients and the final reads run as fast as they can, and would flatten all
// other bars. They set the scale only if nothing else is in view.
function fullBar(all) {
  const inView = all.filter(({ from, length }) => from + length > view.from && from < view.until);
  return highest(inView.filter(bar => !isPressure(bar) && !isFinal(bar))) || highest(inView) || 1;
}

// Names the phases whose bars are cut off, with their rates.
function labelCutBars(all, most) {
  const labels = [];
  for (const [name, isInPhase] of [['pressure', isPressure], ['final reads', isFinal]]) {
    const peak = highest(all.filter(isInPhase));
    if (peak > most) labels.push(`${name} ${(peak / (all[0].length / 1000)).toFixed(0)}/s`);
  }
  if (labels.length > 0) text(`cut off: ${labels.join(', ')}`, width() - 8, PANELS[1].from - (width() < 500 ? 16 : 4), colours.muted, 'right');
}

function drawSums() {
  const all = sums();
  const [, rate, share] = PANELS;
  const most = fullBar(all);
  canvas.dataset.fullBar = most;
  const perSecond = most / (all[0].length / 1000);
  text(perSecond.toFixed(0), LEFT - 6, rate.from + 8, colours.muted, 'right');
  text('0', LEFT - 6, rate.from + rate.height, colours.muted, 'right');
  text('100%', LEFT - 6, share.from + 8, colours.muted, 'right');
  for (const { from, length, counts } of all) {
    const [left, right] = [x(from), x(from + length)];
    if (right < LEFT || left > width()) continue;
    const begin = Math.max(left, LEFT);
    const wide = Math.max(right - begin - 0.5, 0.5);
    let y = rate.from + rate.height;
    counts.forEach((ended, outcome) => {
      const height = ended / Math.max(most, total(counts)) * rate.height;
      y -= height;
      paint.fillStyle = colours[OUTCOMES[outcome]];
      paint.fillRect(begin, y, wide, height);
    });
    if (total(counts) > 0) {
      const height = counts[0] / total(counts) * share.height;
      paint.fillStyle = colours.ok;
      paint.fillRect(begin, share.from + share.height - height, wide, height);
    }
  }
  labelCutBars(all, most);
}

function drawTimes() {
  const { from, height } = PANELS.at(-1);
  const span = view.until - view.from;
  const least = span / (width() < 600 ? 4 : 10);
  const power = 10 ** Math.floor(Math.log10(least));
  const step = power * [1, 2, 5, 10].find(times => times * power >= least);
  const digits = Math.max(0, 3 - Math.floor(Math.log10(step)));
  for (let ms = Math.ceil(view.from / step) * step; ms <= view.until; ms += step) {
    text(`${(ms / 1000).toFixed(digits)} s`, x(ms), from + height + 16, colours.muted, ms === 0 ? 'left' : 'center');
  }
}

function draw() {
  const ratio = window.devicePixelRatio || 1;
  across = canvas.clientWidth;
  canvas.width = width() * ratio;
  canvas.height = canvas.clientHeight * ratio;
  paint.setTransform(ratio, 0, 0, ratio, 0, 0);
  paint.font = FONT;
  placedLabels = [];
  readColours();
  drawLanes();
  drawFaults();
  drawLeaders();
  const seen = drawLatencies();
  drawSums();
  drawTimes();
  for (const { name, from } of PANELS) text(name, LEFT, from - 4, colours.ink);
  const left = gathered.left_out > 0 ? `; ${gathered.left_out} of ${count + gathered.left_out} are only in the sums` : '';
  byId('status').textContent = `${seen} operations from ${seconds(view.from)} to ${seconds(view.until)}${left}. Drag or scroll to zoom, double-click for the whole run.`;
  document.body.dataset.from = view.from;
  document.body.dataset.until = view.until;
}

let isDue = false;
function redraw() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => { isDue = false; draw(); });
}

function show(from, until) {
  const span = Math.min(Math.max(until - from, 0.5), whole);
  view.from = Math.min(Math.max(from, 0), whole - span);
  view.until = view.from + span;
  redraw();
}

canvas.addEventListener('wheel', event => {
  event.preventDefault();
  const at = timeAt(event.offsetX);
  const factor = event.deltaY > 0 ? 1.25 : 0.8;
  show(at - (at - view.from) * factor, at + (view.until - at) * factor);
}, { passive: false });

let dragged = null;
canvas.addEventListener('pointerdown', event => {
  dragged = event.offsetX;
  canvas.setPointerCapture(event.pointerId);
});
canvas.addEventListener('pointerup', event => {
  const [from, until] = [dragged, event.offsetX].sort((one, other) => one - other);
  if (dragged !== null && until - from > 5) show(timeAt(Math.max(from, LEFT)), timeAt(until));
  else redraw();
  dragged = null;
});
canvas.addEventListener('dblclick', () => show(0, whole));
byId('all').addEventListener('click', () => show(0, whole));

const pointed = byId('pointed');
canvas.addEventListener('pointermove', event => {
  if (dragged !== null) {
    draw();
    paint.fillStyle = colours.fault;
    paint.fillRect(dragged, TOP, event.offsetX - dragged, canvas.clientHeight - TOP - 20);
    return;
  }
  const near = nearest(event.offsetX, event.offsetY);
  pointed.hidden = near === null;
  if (near === null) return;
  pointed.replaceChildren(...told(near));
  pointed.style.left = `${Math.min(event.offsetX + 12, width() - 200)}px`;
  pointed.style.top = `${event.offsetY + 12}px`;
});
canvas.addEventListener('pointerleave', () => { pointed.hidden = true; });

function nearest(left, top) {
  let best = null;
  let least = 64;
  const reach = 8 / (width() - LEFT) * (view.until - view.from);
  const at = timeAt(left);
  for (let i = firstFrom(at - reach); i < count && begins[i] < at + reach; i += 1) {
    if (!isShown(i)) continue;
    const distance = (x(begins[i]) - left) ** 2 + (latencyY(took[i]) - top) ** 2;
    if (distance < least) [best, least] = [i, distance];
  }
  return best;
}

function told(i) {
  const key = gathered.keys[gathered.key_of[i]];
  const node = gathered.nodes[gathered.node_of[i]];
  const words = [theirs(gathered.functions[gathered.function_of[i]])];
  if (key) words.push(' of ', theirs(key));
  if (node) words.push(' on ', theirs(withHost(node)));
  words.push(` by process ${gathered.process_of[i]}: ${OUTCOMES[gathered.outcomes[i]]} after ${took[i].toFixed(2)} ms`);
  words.push(` at ${(begins[i] / 1000).toFixed(3)} s`);
  return words;
}

new ResizeObserver(redraw).observe(canvas);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redraw);
