// The lines below the title: what the wrong version does, and what to try.

function showIntro() {
  const { mistake, properties } = setup;
  if (!mistake) {
    byId('hint').append('Try the buttons; dashed ones are faults. Or choose a goal, and Go finds the shortest path to it.');
    if (setup.list_bugs) byId('hint').append(' For a version that you can break: ', element('code', setup.list_bugs));
    return;
  }

  byId('mistake').append(element('b', 'The mistake: '), isolated(mistake.about), '.');
  if (mistake.run) {
    byId('hint').append('No model shows its harm. Try ', element('code', mistake.run));
    return;
  }

  byId('hint').append('Try to violate ', element('b', isolated(mistake.property)), '.');
  const target = properties.findIndex(it => it.name === mistake.property);
  if (target >= 0) {
    byId('target').value = target;
    byId('hint').append(' Look for a red button, or let Go find a path.');
  }
  if (mistake.flags) byId('hint').append(target >= 0 ? ' If it finds none, restart with ' : ' Restart with ', element('code', mistake.flags));
}
