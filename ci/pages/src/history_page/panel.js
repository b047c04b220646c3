// What is said in words: beside the lanes about the operation that is
// followed, below them the orders and what to type.

const byId = id => document.getElementById(id);

const ENDINGS = {
  ok: 'ok: it took effect',
  fail: 'fail: it had no effect',
  info: 'info: it may have taken effect, now or later',
  open: 'open: still running at this point',
};

function row(list, name, value, kind) {
  if (value === undefined || value === null) return;
  list.append(html('dt', {}, name), html('dd', { class: kind }, theirs(value)));
}

// An event with the time that it has, if times mean anything here.
const showEvent = (index, ns) => `${showPlace(index)}${hasTimes ? `, ${showTime(ns, 6)}` : ''}`;

// Where none is followed, the refuted one.
function tellOperation() {
  const operation = followed.operation ?? all[page.refuted];
  const section = byId('details');
  const hint = html('p', { class: 'muted' }, 'Point at an operation for its details, or use Tab and the arrow keys. A click keeps them, Esc releases them.');
  if (!operation) {
    section.replaceChildren(html('h2', {}, 'Operation'), hint);
    return;
  }
  const list = html('dl');
  row(list, 'by', operation.client);
  row(list, 'operation', operation.f);
  if (operation.value !== 'nil') row(list, 'value', operation.value, 'value');
  row(list, operation.ending === 'ok' ? 'returned' : 'returned later', operation.seen, 'value');
  row(list, 'ending', ENDINGS[operation.ending]);
  row(list, 'node', operation.node);
  row(list, 'answered by', operation.answered_by);
  row(list, 'invoked', showEvent(operation.invoked, operation.invoked_ns));
  if (operation.completed !== undefined) {
    const later = operation.later ? `${operation.later} at ` : '';
    row(list, operation.later ? 'later' : 'completed', later + showEvent(operation.completed, operation.completed_ns));
    if (hasTimes) row(list, 'took', showDuration(operation.completed_ns - operation.invoked_ns));
  }
  if (operation.index !== undefined) row(list, 'in the file', operation.place_in_file);
  row(list, 'time', operation.times_in_file);
  row(list, 'error', operation.error, 'error');
  if (operation.number === page.failed_writer) row(list, 'note', 'the only write of the value that was read, and it failed');
  const isRefuted = operation.number === page.refuted;
  section.replaceChildren(html('h2', isRefuted ? { class: 'error' } : {}, theirs(operation.label)), list);
  if (!followed.operation) section.append(hint);
}

// Which order is shown, and why.
function tellContaining() {
  const { operation, order } = followed;
  const section = byId('containing');
  if (!order) {
    section.replaceChildren(html('p', { class: 'muted' }, whyNone(operation)));
    return;
  }
  const title = orders.length > 1 ? `Order ${order.number + 1} of ${orders.length}` : 'The numbered steps';
  // Its steps stand below the picture.
  section.replaceChildren(html('h2', {}, title), html('p', { class: 'muted' }, whyShown(operation, order)));
}

function whyNone(operation) {
  if (!operation || orders.length === 0) return 'No order is known.';
  if (operation.ending === 'fail') return 'It had no effect, so it is in no order.';
  if (isDefinite(operation)) return 'It fits into none of the longest partial orders.';
  return 'The longest partial orders do without it: it may not have taken effect.';
}

function whyShown(operation, order) {
  const step = operation && order.stepOf.get(operation.number);
  if (step) return `This operation is number ${step.place} in it.`;
  if (operation && order.missing.includes(operation.number)) return 'This operation does not fit into it.';
  if (operation && isSkipped(order, operation)) {
    return `This operation is among the first ${order.skipped}.`;
  }
  if (operation) return 'It does without this operation.';
  return 'As many operations as fit into one order, with the value after each.';
}

// The steps of an order, one a line.
function stepList(order) {
  const body = html('tbody');
  const line = (kind, ...cells) => {
    const line = html('tr', { class: kind }, ...cells.map(cell => html('td', {}, cell)));
    body.append(line);
    return line;
  };
  const before = order.skipped > 0 ? `after ${order.skipped} earlier operations` : 'initially';
  line('muted', '', '', before, order.before);
  for (const step of order.steps) {
    const operation = all[step.operation];
    const drawn = line(undefined, step.place, operation.client, operation.label, step.state);
    if (step.whole !== step.state) drawn.lastChild.title = step.whole;
    follows(drawn, operation);
  }
  for (const number of order.missing) {
    const operation = all[number];
    follows(line('refuted', '✕', operation.client, operation.label, 'does not fit'), operation);
  }
  const head = html('tr', {}, ...['#', 'by', 'operation', 'value after it'].map(name => html('th', { scope: 'col' }, name)));
  return html('table', { class: 'steps', 'data-order': order.number }, html('thead', {}, head), body);
}

// A line that is about an operation leads to it.
function follows(line, operation) {
  line.dataset.operation = operation.number;
  if (operation === followed.operation) line.setAttribute('aria-current', 'true');
}

function tellOrders() {
  const section = byId('orders');
  if (orders.length === 0) return;
  const title = orders.length > 1 ? 'The longest partial orders' : 'The longest partial order';
  section.replaceChildren(html('h2', {}, title), html('div', { class: 'tables' }, ...orders.map(order => {
    const name = orders.length > 1 ? `Order ${order.number + 1}. ` : '';
    return html('div', {}, html('p', { class: 'muted' }, name, 'It ends with ', theirs(order.state), '.'), stepList(order));
  })));
}

function tellStatus(seen, stale) {
  const shown = seen.reduce((sum, lane) => sum + lane.operations.length, 0);
  const { before, after } = page.left_out;
  const elsewhere = drawing.operations.length - shown - (staleBox.checked ? 0 : stale);
  const failed = all.length - drawing.operations.length;
  const parts = [`${count(shown, 'operation', 'operations')} drawn of ${count(all.length, 'operation', 'operations')} on this page`];
  if (failed > 0) parts.push(`${failed.toLocaleString('en')} without effect`);
  if (elsewhere > 0) parts.push(`${elsewhere.toLocaleString('en')} outside this view`);
  if (stale > 0 && !staleBox.checked) parts.push(`${stale.toLocaleString('en')} of unknown outcome from before`);
  if (before > 0) parts.push(`${before.toLocaleString('en')} earlier ones on the key are not on this page`);
  if (after > 0) parts.push(`${after.toLocaleString('en')} later ones are not on this page`);
  byId('status').textContent = `${parts.join('; ')}.`;
  byId('stale-label').hidden = stale === 0;
  byId('stale-label').lastElementChild.textContent = `show ${stale.toLocaleString('en')} still open from before`;
}

function tellLegend() {
  const entries = [
    ['ok', 'ok'], ['fail', 'fail'], ['info', 'info'], ['open', 'open'],
    ['refuted', 'does not fit'],
  ];
  const used = entries.filter(([kind]) =>
    kind === 'refuted' ? page.refuted !== null : all.some(operation => operation.ending === kind));
  byId('legend').replaceChildren(...used.map(([kind, label]) =>
    html('li', {}, html('span', { class: `swatch ${kind}` }), label)));
}

function tellAround() {
  const { last, completed, shortest } = page.prefix;
  byId('why').replaceChildren(...quoting(page.explanation));
  byId('prefix').textContent = `${shortest ? `The first event that no order can explain is at ${showPlace(last)}` : `No order can explain the events up to ${showPlace(last)}`}; `
    + `${count(completed, 'operation', 'operations')} on the key had completed by then.`;
  const facts = byId('facts');
  facts.hidden = page.facts.length === 0;
  for (const { name, value } of page.facts) facts.append(html('div', {}, html('dt', {}, name), html('dd', {}, theirs(value))));
  const next = page.next.map(({ about, command }) =>
    html('li', {}, html('span', { class: 'muted' }, about), html('code', {}, command)));
  if (next.length > 0) byId('next').append(html('h2', {}, 'What to type next'), html('ul', {}, ...next));
  byId('dim-label').hidden = needed.size === 0;
  byId('silent-label').hidden = silent.length === 0;
  byId('silent-label').lastElementChild.textContent = `show ${silent.length.toLocaleString('en')} that failed`;
  tellLegend();
  tellOrders();
}

function tellFollowed() {
  tellOperation();
  tellContaining();
  for (const line of byId('orders').querySelectorAll('tr[data-operation]')) {
    const isIt = Number(line.dataset.operation) === followed.operation?.number
      && Number(line.closest('[data-order]').dataset.order) === followed.order?.number;
    if (isIt) line.setAttribute('aria-current', 'true');
    else line.removeAttribute('aria-current');
  }
}
