// The picture of a node: its role, a table of its state, and its log as a row of cells.

// The hues of consecutive terms. None of them is the gold of a leader or the red of a violation.
const EPOCH_HUES = [285, 212, 150, 320, 185, 250];

// A model without a cluster only has a line for each of its parts.
function cardOfLine(line) {
  return { role: '', fields: [{ name: '', value: line.slice(nameOf(line).length + 2) }], log: null };
}

function cardHeading(name, card, process) {
  const role = card.is_halted ? 'stopped for good' : card.role || (card.is_leader ? 'leader' : '');
  const parts = [element('b', name), element('span', theirs(role), 'role')];
  if (card.is_leader) parts.unshift(element('i', [], 'crown'));
  if (process) parts.push(element('span', `process ${process}`, 'process'));
  return parts;
}

// `before` is the node's card before the last step. Values that differ from it are highlighted.
function stateTable(card, before) {
  const rows = card.fields.map(({ name, value, on_disk: onDisk }) => {
    const isSame = before.fields.some(field => field.name === name && field.value === value);
    const cell = element('td', element('span', theirs(value), isSame ? '' : 'new'));
    if (onDisk) cell.append(' ', element('span', ['disk ', theirs(onDisk)], 'unsaved'));
    if (!name) cell.colSpan = 2;
    return element('tr', name ? [element('th', theirs(name)), cell] : cell);
  });
  return element('table', rows);
}

function logCell({ label, about, epoch, is_durable: isDurable, is_committed: isCommitted }) {
  const cell = element('span', theirs(label), 'cell');
  cell.classList.toggle('durable', isDurable);
  cell.classList.toggle('committed', isCommitted);
  cell.style.setProperty('--hue', EPOCH_HUES[epoch % EPOCH_HUES.length]);
  cell.title = `${about}; ${isDurable ? 'durable' : 'not durable'}, ${isCommitted ? 'committed' : 'not committed'}`;
  cell.setAttribute('role', 'img');
  cell.setAttribute('aria-label', cell.title);
  return cell;
}

function cardBody(card, before) {
  const parts = [stateTable(card, before)];
  if (card.log) {
    const cells = card.log.length ? card.log.map(logCell) : element('span', 'empty log', 'muted');
    parts.push(element('div', cells, 'log'));
  }

  const pending = card.pending_persists;
  parts.push(element('p', pending ? `${pending} disk write${pending === 1 ? '' : 's'} pending` : '', 'pending'));
  return parts;
}
