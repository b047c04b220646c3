// The example of each kind of anomaly, and the faults and the log lines around the violation.

const FAULTS_SHOWN = 3;
const LINES_SHOWN = 8;

const asHeading = words => words[0].toUpperCase() + words.slice(1);
const timeOf = ms => `${(ms / 1000).toFixed(2)} s`;

// The first rows are open, and the others are one click away.
function foldedTable(title, names, rows, count, what) {
  table(byId('leads'), title, names, rows.slice(0, count));
  if (rows.length <= count) return;
  const rest = element('details', element('summary', `${rows.length - count} more ${what}`));
  table(rest, '', names, rows.slice(count));
  byId('leads').append(rest);
}

function showNearbyFaults({ faults, changes }) {
  const hasKeys = changes?.failing_keys > 1;
  const rows = faults.map(({ says, from_ms: from, until_ms: until, failing_keys: keys }) => ({
    from,
    until: until ?? whole,
    cells: [timeOf(from), until === null ? 'not healed' : lengthOf(until - from), ...(hasKeys ? [`${keys} of ${changes.failing_keys}`] : []), says],
  }));
  const names = ['from', 'lasted', ...(hasKeys ? ['failing keys changed then'] : []), 'fault'];
  byId('leads').append(element('h2', quoting(asHeading(sentences.fault_heading))));
  foldedTable('', names, rows, FAULTS_SHOWN, 'of them');
}

function showRareLines({ log_lines: lines, partial_logs: partial }) {
  const rows = lines.map(line => ({
    from: line.at_ms,
    until: line.at_ms + 500,
    kind: line.is_close ? 'line' : 'line far',
    cells: [timeOf(line.at_ms), line.nodes.map(withHost).join(', '), line.count, line.count_in_run, line.text],
  }));
  const close = lines.filter(line => line.is_close).length || lines.length;
  foldedTable(asHeading(sentences.line_heading), ['first at', 'node', 'then', 'in the run', 'line'], rows, Math.min(close, LINES_SHOWN), 'kinds of line');
  if (partial) byId('leads').append(element('p', `Only parts were read of the long logs of ${partial.map(withHost).join(', ')}.`, { className: 'muted' }));
}

function showMergedLines({ faults, close_times: times }) {
  if (mergedLines.length === 0) return;
  const isClose = fault => times.some(([from, until]) => fault.from_ms <= until && (fault.until_ms ?? whole) >= from);
  const entries = [
    ...faults.filter(isClose).flatMap(({ says, from_ms: from, until_ms: until }) => [
      { at: from, kind: 'fault', cells: ['', says] },
      ...(until === null ? [] : [{ at: until, kind: 'fault', cells: ['', `over: ${says}`] }]),
    ]),
    ...mergedLines.map(({ at_ms: at, node, text: line, more }) => ({
      at, kind: 'line', cells: [withHost(node), more > 0 ? `${line} (and ${more} more like it)` : line],
    })),
  ].sort((one, other) => one.at - other.at);

  const merged = element('details', element('summary', 'The logs of all nodes from those seconds, merged by time'), { id: 'merged' });
  table(merged, '', ['time', 'node', 'line'], entries.map(({ at, kind, cells }) => ({ kind, cells: [timeOf(at), ...cells] })));
  byId('leads').append(merged);
}

function showAnomaly({ kind, keys, says, steps, remarks }, isHeadline) {
  const into = byId('anomalies');
  const count = keys === undefined ? '' : ` (${keys} ${keys === 1 ? 'key' : 'keys'})`;
  into.append(element('h2', quoting(asHeading(kind) + count)));
  if (!isHeadline) into.append(element('p', quoting(says)));

  const exactly = ns => (ns === null ? '' : `${(ns / 1e9).toFixed(4)} s`);
  table(into, '', ['line', 'from', 'until', 'client', 'node', 'role', 'operation or fault'], steps.map(step => ({
    from: step.from_ns / 1e6,
    until: (step.until_ns ?? step.from_ns) / 1e6,
    kind: step.client === null ? 'fault' : undefined,
    cells: [
      [step.line, step.end_line].filter(Boolean).join('–'),
      exactly(step.from_ns),
      exactly(step.until_ns),
      step.client ?? '',
      withHost(step.node ?? ''),
      step.role ?? '',
      step.landmark ? `${step.text} (${step.landmark})` : step.text,
    ],
  })));
  if (remarks.length > 0) into.append(element('p', quoting(remarks.join(' ')), { className: 'muted' }));
}

for (const { anomalies = [], holds } of broken) {
  anomalies.forEach((anomaly, place) => {
    if (anomaly.keys || anomaly.steps.length > 0) showAnomaly(anomaly, place === 0);
  });
  if (holds) byId('anomalies').append(element('p', `Nothing worse than stale reads is proved; the strongest model that is known to hold is ${holds}.`));
}
for (const { broken_keys: keys = [], anomalies = [] } of broken) {
  if (keys.length < 2 || anomalies.some(anomaly => anomaly.keys)) continue;
  const sorted = keys.map(written).sort((one, other) => one.localeCompare(other, 'en', { numeric: true }));
  byId('leads').append(element('p', [`${keys.length} failing keys: `, theirs(sorted.join(', '))], { className: 'lead' }));
}
if (circumstances && circumstances.faults.length + circumstances.log_lines.length > 0) {
  showNearbyFaults(circumstances);
  showRareLines(circumstances);
  showMergedLines(circumstances);
  byId('leads').append(element('p', 'These are leads, not proof: they are ranked by time, kind of fault and rarity.', { className: 'muted' }));
}
