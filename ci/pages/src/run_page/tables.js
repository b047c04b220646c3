// What stands beside the plots. All of it is text, whoever wrote it.

function element(name, content = '', options = {}) {
  const made = Object.assign(document.createElement(name), options);
  for (const part of [content].flat()) made.append(part);
  return made;
}

function table(into, title, names, rows) {
  if (rows.length === 0) return;
  const head = element('tr', names.map(name => element('th', name)));
  const body = rows.map(({ cells, from, until, kind }) => {
    const row = element('tr', cells.map(cell => element('td', typeof cell === 'number' ? String(cell) : theirs(cell), { className: typeof cell === 'number' ? 'number' : kind ?? '' })));
    if (from !== undefined) {
      Object.assign(row.dataset, { from, until });
      row.title = 'Show it in the plots';
      row.addEventListener('click', () => {
        const span = Math.max(until - from, 50);
        show(from - span / 2, until + span / 2);
        canvas.scrollIntoView({ block: 'center' });
      });
    }
    return row;
  });
  if (title) into.append(element('h2', title));
  into.append(element('div', element('table', [head, ...body]), { className: 'scroll' }));
}

function lengthOf(ms) {
  if (ms < 999.5) return `${ms.toFixed(0)} ms`;
  if (ms < 119995) return `${(ms / 1000).toFixed(2)} s`;
  const whole = Math.round(ms / 1000);
  return `${Math.floor(whole / 60)} m ${whole % 60} s`;
}
const percent = share => (share === undefined ? '–' : `${(share * 100).toFixed(1)}%`);

// The time between two executions of a test is no outage.
const hasOnlyTests = verdict.workload === 'tests' && verdict.tests !== undefined;

const checks = verdict.checks ?? [];
const broken = checks.filter(check => check.verdict === 'invalid');
const circumstances = broken.find(check => check.circumstances)?.circumstances;
const sentence = ({ checker, witness, says }) => {
  const said = witness?.explanation ?? witness?.why ?? witness?.property ?? says;
  return said === undefined ? `${checker} is broken` : `${checker}: ${[said].flat().join('; ')}`;
};

byId('verdict').textContent = verdict.verdict;
byId('verdict').className = verdict.verdict;
byId('title').append(theirs([verdict.system, verdict.bug && `with ${verdict.bug}`].filter(Boolean).join(' ')));
byId('why').append(...quoting(broken.length > 0 ? broken.map(check => check.says ?? sentence(check)).join(' ')
  : verdict.reason ?? `${verdict.operations?.ok ?? count} operations took effect, and no check failed`));

for (const [name, value] of [
  ['failed in', verdict.failed_in?.says],
  ['program', verdict.program?.path ?? undefined],
  ['version', verdict.program && !verdict.program.images ? verdict.program.version ?? 'unknown' : undefined],
  ...(verdict.program?.images ?? []).map(image => [`image of ${image.service}`, `${image.name} ${image.id.slice(7, 19)}`]),
  ['seed', verdict.seed],
  ['nodes', verdict.nodes],
  ['hosts', verdict.hosts && Object.keys(verdict.hosts).map(withHost).join(', ')],
  ['lasted', lengthOf((verdict.seconds ?? 0) * 1000)],
  ['operations', `${verdict.operations?.ok} ok, ${verdict.operations?.fail} fail, ${verdict.operations?.info} info`],
  ['longest outage', verdict.seconds_without_ok_max === undefined || hasOnlyTests ? undefined : lengthOf(verdict.seconds_without_ok_max * 1000)],
  ['without writes', !verdict.seconds_without_write_max || hasOnlyTests ? undefined : lengthOf(verdict.seconds_without_write_max * 1000)],
  ['run', verdict.run],
]) {
  if (value !== undefined) byId('facts').append(element('div', [element('dt', name), element('dd', theirs(value))]));
}

// What each transaction of a witness did, and why they cannot all be right.
const acts = { r: 'read', w: 'write', append: 'append' };
const transactions = (witness) => witness?.transactions && [
  ...[witness.why].flat(),
  '',
  ...witness.transactions.map(({ process, index, ended, value }, place) => {
    const did = value.map(([f, key, what]) => `${acts[f] ?? f} ${JSON.stringify(key)}: ${JSON.stringify(what)}`);
    return `T${place + 1} (process ${process}, index ${index}, ${ended}): ${did.join(', ')}`;
  }),
].join('\n');

// A witness that is drawn needs no second one in words.
for (const check of broken) {
  if ((check.page || check.checker === 'linearizability') && byId('drawing')) continue;
  if (check.anomalies?.[0].keys) continue;
  const whole = check.witness?.lines?.join('\n') ?? transactions(check.witness) ?? JSON.stringify(check.witness, null, 2) ?? '';
  byId('witnesses').append(element('h2', `The evidence of ${check.checker}`), element('pre', whole.slice(0, 20000)));
}

function options(id, names, change) {
  const select = byId(id);
  const all = names.map((name, place) => [name, place]).filter(([name]) => name !== '');
  select.parentElement.hidden = all.length < 2;
  select.append(element('option', 'any', { value: -1 }));
  for (const [name, place] of all.slice(0, 1000)) select.append(element('option', name.slice(0, 60), { value: place }));
  select.addEventListener('change', () => { change(Number(select.value)); redraw(); });
}
options('by-function', gathered.functions, place => { shown.function = place; });
options('by-node', gathered.nodes.map(withHost), place => { shown.node = place; });
options('by-key', gathered.keys, place => { shown.key = place; });
byId('by-process').addEventListener('input', ({ target }) => {
  shown.process = /^\d+$/.test(target.value.trim()) ? Number(target.value) : -1;
  redraw();
});

OUTCOMES.forEach((name, outcome) => {
  const mark = element('i');
  mark.style.background = `var(--${name})`;
  const button = element('button', [mark, name], { type: 'button', title: 'Show or hide them' });
  button.setAttribute('aria-pressed', true);
  button.addEventListener('click', () => {
    shown.outcomes[outcome] = !shown.outcomes[outcome];
    button.setAttribute('aria-pressed', shown.outcomes[outcome]);
    redraw();
  });
  byId('outcomes').append(button);
});

table(byId('faults'), 'Faults', ['fault', 'from', 'lasted', 'took effect', 'outage', 'evidence'], gathered.faults.map(fault => {
  const until = fault.until_ms ?? whole;
  return {
    from: fault.from_ms,
    until,
    cells: [
      fault.label,
      `${(fault.from_ms / 1000).toFixed(2)} s`,
      fault.until_ms === null ? 'not healed' : lengthOf(until - fault.from_ms),
      // A run that was cut off has no evidence of what was open then.
      fault.evidence === '' ? 'not known' : fault.effective ? 'yes' : 'no',
      hasOnlyTests || fault.silence_ms === 0 ? '–' : lengthOf(fault.silence_ms),
      fault.evidence,
    ],
  };
}));

for (const { from_ms: from, until_ms: until } of hasOnlyTests ? [] : gathered.outages) {
  const stretch = `from ${(from / 1000).toFixed(2)} s to ${(until / 1000).toFixed(2)} s`;
  byId('faults').append(element('p', `Nothing took effect ${stretch}, though there was no fault.`, { className: 'invalid' }));
}

const idle = (verdict.faults ?? []).filter(fault => fault.outcome !== 'installed');
if (idle.length > 0) {
  table(byId('faults'), 'Faults that did not occur', ['fault', 'targets', 'outcome', 'why'], idle.map(fault => ({
    cells: [[fault.fault, fault.shape].filter(Boolean).join(' '), (fault.targets ?? []).map(withHost).join(' '), fault.outcome, fault.reason ?? ''],
  })));
}

const failedRound = rounds[verdict.failed_in?.suspects[0]];
const roundHeading = verdict.failed_in?.guess ? 'The likeliest round, which is a guess' : 'The round of the violation';
table(byId('faults'), roundHeading, ['step', 'at', 'does'], (failedRound?.steps ?? []).map(({ says, from_ms: from, skipped }, position) => ({
  cells: [String(position + 1), from === null ? 'not reached' : lengthOf(from), skipped ? `${says} (skipped)` : says],
  from: failedRound.from_ms,
  until: failedRound.until_ms,
})));
const commandRows = rounds.flatMap(round => (round.commands ?? []).map(command => ({
  cells: [`${round.scenario} #${round.round}`, String(command.step), command.node, lengthOf(command.from_ms), command.ok ? 'ok' : 'failed', command.line],
  from: command.from_ms,
  until: command.until_ms,
})));
table(byId('faults'), 'Commands', ['round', 'step', 'node', 'at', 'result', 'command'], commandRows);
table(byId('faults'), 'Scenarios', ['scenario', 'result', 'times', 'reason'], (verdict.scenarios ?? []).map(scenario => ({
  cells: [
    scenario.name,
    scenario.times > 0 && scenario.reason ? 'only in part' : scenario.result,
    String(scenario.times),
    scenario.reason ?? '',
  ],
})));

table(byId('faults'), 'Untested', ['fault', 'what this run did not reach'], (verdict.untested ?? []).map(gap => ({
  cells: [gap.fault, gap.about],
})));

if (verdict.beyond_contract?.length > 0) {
  const faults = verdict.beyond_contract.join(', ');
  byId('faults').append(element('p', `The system does not claim to survive these faults (${faults}), so this run proves nothing against it.`));
}

table(byId('checks'), 'Checks', ['checker', 'verdict', 'what was checked'], checks.map(check => ({
  kind: check.verdict,
  cells: [check.checker, check.verdict, [check.about, check.reason].filter(Boolean).join('; ')],
})));

table(byId('checks'), 'Tests', ['test', 'passed', 'failed', 'no result', 'ended under faults'], (verdict.tests ?? []).map(one => ({
  cells: [one.name, one.passed, one.failed, one.no_result, one.under_faults],
})));

table(byId('checks'), 'Assertions', ['assertion', 'result', 'message', 'place'], (verdict.assertions ?? []).map(one => ({
  kind: { failed: 'invalid', 'not met': 'unknown' }[one.result],
  cells: [one.kind, one.result, one.message, one.place ?? ''],
})));

table(byId('faults'), 'Versions', ['node', 'version', 'from', 'until', 'answered'], (verdict.versions ?? []).map(one => ({
  from: one.from_ms,
  until: one.until_ms ?? whole,
  cells: [withHost(one.node), one.version, lengthOf(one.from_ms), one.until_ms === null ? 'the end' : lengthOf(one.until_ms), one.answered],
})));

table(byId('figures'), 'Operations', ['operation', 'ok', 'fail', 'info', 'p50 ms', 'p95 ms', 'p99 ms', 'max ms'], (verdict.by_operation ?? []).map(one => {
  const latency = one.latency_ms ?? {};
  const figure = name => (latency[name] === undefined ? '–' : Number(latency[name].toFixed(1)));
  return { cells: [one.f, one.ok, one.fail, one.info, figure('p50'), figure('p95'), figure('p99'), figure('max')] };
}));
table(byId('figures'), 'Availability', ['during', 'ok', 'fail', 'info', 'available'], (verdict.by_fault ?? []).map(one => ({
  cells: [one.during, one.ok, one.fail, one.info, percent(one.availability)],
})));

// JSON keeps two older names.
const PHASE_NAMES = { 'without some': 'minority down', quiet: 'recovery' };
table(byId('figures'), 'Phases', ['phase', 'lasted', 'ok', 'fail', 'info', 'available'], (hasOnlyTests ? [] : verdict.phases ?? []).map(one => ({
  cells: [PHASE_NAMES[one.phase] ?? one.phase, lengthOf(one.seconds * 1000), one.ok, one.fail, one.info, percent(one.availability)],
})));
table(byId('figures'), 'Maintenance', ['command', 'ok', 'failed', 'before a crash'], (verdict.maintenance ?? []).map(one => ({
  cells: [one.name, one.ok, one.failed, one.before_crashes],
})));

if (logs.length > 0) {
  byId('logs').append(element('h2', logs.some(log => log.is_around) ? 'Logs at the time of the violation' : 'The last lines of the logs'));
  for (const { node, lines, is_timed: isTimed } of logs) {
    const title = gathered.refuted === null || isTimed ? withHost(node) : `${withHost(node)}: lines have no times, so these are the last`;
    byId('logs').append(element('details', [element('summary', title), element('pre', lines.join('\n'))]));
  }
}

if (verdict.replay) {
  const [program, run] = verdict.replay.split(/ replay (.*)/s);
  const next = [[verdict.replay, 'repeats the run'], [`${program} verify ${run}`, 'checks its history again'], [`${program} report ${run}`, 'writes this page again']];
  byId('next').append(element('h2', 'Next steps'), element('ul', next.map(([command, does]) => element('li', [element('code', command), ` ${does}`]))));
}
for (const note of verdict.notes ?? []) byId('next').append(element('p', note, { className: 'muted' }));

// A drawing says how high it is, also if it was there first.
const drawings = [...document.querySelectorAll('.drawing')];
window.addEventListener('message', event => {
  const drawing = drawings.find(({ contentWindow }) => event.source === contentWindow);
  if (drawing) drawing.style.height = `${Number(event.data) + 4}px`;
});
for (const { contentWindow } of drawings) contentWindow.postMessage('height', '*');

draw();
