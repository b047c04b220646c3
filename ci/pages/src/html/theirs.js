// Texts of others. Each runs in its own direction, and a long one opens on a click.

const LONG = 120;

// A text in parts: what it quotes is isolated, also where only the end of it is quoted.
function quoted(text, isolate) {
  const parts = String(text ?? '').split(/("|\.\.)((?:[^"\\]|\\.)*)(")/s);
  return parts.map((part, place) => (place % 4 === 2 ? isolate(part) : part));
}

function isolated(text) {
  const shown = document.createElement('bdi');
  shown.textContent = text;
  return shown;
}

// A text that is theirs alone: a value, an error, a name.
function theirs(text) {
  const whole = String(text ?? '');
  const shown = isolated('');
  const show = part => shown.replaceChildren(...quoted(part, isolated));
  show(whole);
  if (whole.length <= LONG) return shown;
  const turn = () => {
    const opens = shown.getAttribute('aria-expanded') === 'false';
    shown.setAttribute('aria-expanded', opens);
    show(opens ? whole : `${whole.slice(0, LONG)}…`);
  };
  Object.assign(shown, { className: 'long', tabIndex: 0, title: 'Click to see all of it, or less' });
  shown.setAttribute('role', 'button');
  turn();
  // What it stands in may have a click of its own.
  shown.addEventListener('click', event => { event.stopPropagation(); turn(); });
  shown.addEventListener('keydown', event => { if (event.key === 'Enter') turn(); });
  return shown;
}

// A sentence of ours that quotes them.
const quoting = text => quoted(text, theirs);

// The data of a page. Numbers that a script cannot hold stay as they are written.
function readData() {
  const exact = (name, value, { source } = {}) =>
    (Number.isInteger(value) && !Number.isSafeInteger(value) && JSON.rawJSON ? JSON.rawJSON(source) : value);
  return JSON.parse(document.getElementById('data').textContent, exact);
}

// A value as it is written, whole or in few characters.
const written = value => (value === null ? 'nil' : JSON.stringify(value));

function brief(value) {
  const text = written(value);
  if (text.length <= 24) return text;
  if (typeof value === 'string') return `${text.slice(0, 11)}..${text.slice(-11)}`;
  const end = text.slice(-22);
  return Array.isArray(value) && end.includes(',') ? `[…${end.slice(end.indexOf(','))}` : `..${end}`;
}
