const answer = JSON.parse(document.getElementById('data').textContent);
const broken = answer.properties.filter(({ result, path }) => path && (answer.heading || result === 'violated'));
byId('verdict').hidden = Boolean(answer.heading);
byId('title').textContent = [answer.system, answer.bug && `with ${answer.bug}`].filter(Boolean).join(' ');
byId('why').textContent = answer.heading ?? broken.map(({ name, path }) => `${name} is violated after ${path.length} step${path.length === 1 ? '' : 's'}`).join('; ');
byId('about').textContent = broken[0].about ?? '';
if (answer.processes) byId('about').append(' ', element('b', answer.processes));
if (answer.repeat) byId('repeat').append('again: ', element('code', answer.repeat));

for (const { name, path, hint } of broken) {
  const { way, draw } = pathDiagram(path, name);
  byId('ways').append(answer.heading ? '' : element('h2', name), way, hint ? element('p', `look at: ${hint}`) : '');
  addEventListener('resize', draw);
  draw();
}
