// The operations of the boxes in the order of time, with the faults between them.

// A write and the final read that misses it can have all faults of a run between them.
const FAULTS_IN_GAP_MAX = 3;

const inSeconds = ns => `${(ns / 1e9).toFixed(2)} s`;

function faultItem({ label, first_ns: from, last_ns: until, is_restart: isRestart }) {
  const end = until === null ? '' : `, ${isRestart ? 'restart' : 'healed'} at ${inSeconds(until)}`;
  return html('li', { className: isRestart ? 'fault restart' : 'fault' }, theirs(label), ` at ${inSeconds(from)}${end}`);
}

// Restarts are shown first, because they are the likeliest to lose something.
function gapItems(gap) {
  const shown = gap.toSorted((one, other) => other.is_restart - one.is_restart).slice(0, FAULTS_IN_GAP_MAX);
  const items = gap.filter(fault => shown.includes(fault)).map(faultItem);
  const more = gap.length - shown.length;
  if (more > 0) items.push(html('li', { className: 'fault' }, `${more} more fault${more === 1 ? '' : 's'}`));
  return items;
}

function showSequence() {
  const inTime = operations.map((operation, place) => ({ ...operation, place })).sort((one, other) => one.invoked - other.invoked);
  let waiting = faults;
  for (const { invoked, invoked_ns: at, place } of inTime) {
    const gap = waiting.filter(fault => fault.first < invoked);
    waiting = waiting.slice(gap.length);
    byId('sequence').append(...gapItems(gap), html('li', {}, html('b', {}, boxName(place)), ` at ${inSeconds(at)}`));
  }
  byId('sequence').append(...gapItems(waiting));
}

if (faults.length > 0) showSequence();
