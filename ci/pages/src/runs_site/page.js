const byId = id => document.getElementById(id);

function element(name, content = [], options = {}) {
  const made = Object.assign(document.createElement(name), options);
  for (const part of [content].flat()) made.append(part);
  return made;
}

const address = (run, file = '') => `/run/${encodeURIComponent(run.name)}/${file}`;
const link = (words, href) => element('a', words, { href });
const number = value => value?.toLocaleString('en') ?? '';

function since(ms) {
  if (ms === undefined) return '';
  const at = new Date(ms);
  const two = part => String(part).padStart(2, '0');
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${two(at.getHours())}:${two(at.getMinutes())}`;
}

function lasted(seconds) {
  if (seconds === undefined) return '';
  if (seconds < 120) return `${seconds.toFixed(1)} s`;
  return seconds < 7200 ? `${(seconds / 60).toFixed(1)} min` : `${(seconds / 3600).toFixed(1)} h`;
}

// Its name, what it is sorted by, what it shows.
const COLUMNS = [
  ['verdict', run => run.state, run => element('span', run.state, { className: `state ${run.state}` })],
  ['run', run => run.name, run => link(run.name, address(run, run.pages[0] ?? ''))],
  ['system', run => run.system],
  ['workload', run => run.workload],
  ['settings', run => run.settings.join(' ')],
  ['faults', run => run.faults.join(', ')],
  ['seed', run => run.seed],
  ['started', run => run.began_unix_ms, run => since(run.began_unix_ms)],
  ['duration', run => run.seconds, run => lasted(run.seconds)],
  ['ok', run => run.ok, run => number(run.ok)],
  ['files', null, run => link('files', address(run))],
];

// What is wrong with it, or how it is doing, below all of that.
const below = run => [run.why, run.drawing ? element('pre', run.drawing) : ''];

let runs = [];
let order = { by: COLUMNS.findIndex(([name]) => name === 'started'), down: true };
let chosen = new Set();
let verdict = '';

const texts = run => [run.state, run.name, run.system, run.workload, ...run.settings, ...run.faults, `seed ${run.seed}`, run.why].join(' ').toLowerCase();

function seen() {
  const words = byId('search').value.toLowerCase().split(/\s+/).filter(Boolean);
  const found = runs.filter(run => (!verdict || run.state === verdict) && words.every(word => texts(run).includes(word)));
  const value = COLUMNS[order.by][1];
  const compare = (one, other) => {
    const [a, b] = [value(one), value(other)];
    if (a === undefined || b === undefined) return (a === undefined) - (b === undefined);
    return (typeof a === 'number' ? a - b : a.localeCompare(b, 'en', { numeric: true })) * (order.down ? -1 : 1);
  };
  return found.sort(compare);
}

function show() {
  const head = element('tr', element('th'));
  COLUMNS.forEach(([name, value], place) => {
    const cell = element('th', value ? element('button', name, { type: 'button' }) : name);
    if (value) {
      if (order.by === place) cell.ariaSort = order.down ? 'descending' : 'ascending';
      cell.firstChild.addEventListener('click', () => {
        order = { by: place, down: order.by === place && !order.down };
        show();
      });
    }
    head.append(cell);
  });
  byId('runs').tHead.replaceChildren(head);
  const found = seen();
  byId('runs').tBodies[0].replaceChildren(...found.flatMap(run => {
    const mark = element('input', [], { type: 'checkbox', checked: chosen.has(run.name), ariaLabel: `Select ${run.name}` });
    mark.addEventListener('change', () => {
      mark.checked ? chosen.add(run.name) : chosen.delete(run.name);
      // The last two that were marked.
      if (chosen.size > 2) chosen = new Set([...chosen].slice(-2));
      show();
    });
    const cells = COLUMNS.map(([name, value, shown]) => {
      const cell = element('td', (shown ?? value)(run) ?? '');
      cell.dataset.name = name;
      if (typeof value?.(run) === 'number') cell.className = 'number';
      return cell;
    });
    const why = element('td', below(run), { colSpan: COLUMNS.length });
    return [element('tr', [element('td', mark), ...cells]), element('tr', [element('td'), why], { className: 'why' })];
  }));
  byId('compare').disabled = chosen.size !== 2;
  byId('status').textContent = runs.length === 0 ? 'No runs yet. `tribunal run raft` starts one.' : `${found.length} of ${runs.length} runs`;
  const counts = new Map();
  for (const { state } of runs) counts.set(state, (counts.get(state) ?? 0) + 1);
  byId('verdicts').replaceChildren(...[...counts].sort().flatMap(([state, count]) => {
    const button = element('button', `${count} ${state}`, { type: 'button', ariaPressed: String(!verdict || verdict === state) });
    button.addEventListener('click', () => {
      verdict = verdict === state ? '' : state;
      show();
    });
    return [button, ' '];
  }));
}

// Two verdicts side by side, with what differs marked.
const FACTS = [
  ['verdict', it => it.verdict],
  ['system', it => [it.system, it.bug].filter(Boolean).join(' with ')],
  ['workload', it => it.workload],
  ['settings', it => it.row.settings.join(' ')],
  ['nodes', it => it.nodes],
  ['seed', it => it.seed],
  ['faults', it => it.faults?.map(({ fault, shape, targets, effective }) => [fault, shape, ...(targets ?? []), effective ? '' : '(no effect)'].filter(Boolean).join(' ')).join(', ') ?? it.row.faults.join(', ')],
  ['ok', it => number(it.operations?.ok)],
  ['failed', it => number(it.operations?.fail)],
  ['unknown outcome', it => number(it.operations?.info)],
  ['ok per second', it => it.ok_per_second?.toFixed(0)],
  ['longest outage', it => lasted(it.seconds_without_ok_max)],
  ['recovered after', it => lasted(it.seconds_to_recover)],
  ['duration', it => lasted(it.seconds)],
];

async function compare() {
  const names = [...chosen];
  const place = byId('compared');
  place.hidden = false;
  location.hash = names.map(encodeURIComponent).join('&');
  try {
    const both = await Promise.all(names.map(async name => {
      const row = runs.find(run => run.name === name);
      const answer = row?.report && await fetch(address(row, row.report));
      if (!answer?.ok) throw new Error(`${name} has no verdict yet`);
      // A run of `crashes` has no checks.
      return { checks: [], ...await answer.json(), row };
    }));
    const facts = [...FACTS];
    for (const f of new Set(both.flatMap(it => (it.by_operation ?? []).map(({ f }) => f)))) {
      for (const quantile of ['p50', 'p99']) {
        const latency = it => it.by_operation?.find(row => row.f === f)?.latency_ms?.[quantile];
        facts.push([`${f}, ${quantile}`, it => (latency(it) === undefined ? '' : `${latency(it).toFixed(1)} ms`)]);
      }
    }
    for (const checker of new Set(both.flatMap(it => it.checks.map(({ checker }) => checker)))) {
      facts.push([checker, it => {
        const check = it.checks.find(check => check.checker === checker);
        return check && [check.verdict, check.reason ?? check.says ?? check.witness?.explanation].filter(Boolean).join(': ');
      }]);
    }
    const rows = facts.map(([name, value]) => {
      const values = both.map(it => String(value(it) ?? ''));
      const className = values[0] === values[1] ? '' : 'other';
      return element('tr', [element('td', name), ...values.map(value => element('td', value, { className }))]);
    });
    const head = element('tr', [element('th'), ...both.map(({ row }) => element('th', link(row.name, address(row, row.pages[0] ?? ''))))]);
    place.replaceChildren(element('div', element('table', [head, ...rows]), { className: 'scroll' }));
  } catch (error) {
    place.replaceChildren(element('p', error.message));
  }
}

async function refresh() {
  let wait = 10000;
  try {
    runs = await (await fetch('/runs.json')).json();
    if (runs.some(({ state }) => state === 'running')) wait = 1000;
    show();
  } catch {
    byId('status').textContent = '`tribunal serve` has stopped, so this page is no longer updated.';
  }
  setTimeout(refresh, wait);
}

byId('search').addEventListener('input', show);
byId('compare').addEventListener('click', compare);
chosen = new Set(location.hash.slice(1).split('&').filter(Boolean).map(decodeURIComponent));
refresh().then(() => chosen.size === 2 && compare());
