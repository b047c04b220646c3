// Keeps buttons where they are from one state to the next.

// Replaces the content of a part of the page, which never shrinks: all below it would move up.
function refill(part, content) {
  part.style.minHeight = `${part.getBoundingClientRect().height}px`;
  part.replaceChildren(...content);
}

// Fills a list with items, each a key and its content. An item that the list already has keeps its
// slot. A new one takes the first slot that is free, or is appended.
function fillSlots(list, items) {
  const waiting = [...items];
  const free = [];
  for (const slot of list.children) {
    const known = waiting.findIndex(item => item.key === slot.dataset.key);
    if (known >= 0) refill(slot, waiting.splice(known, 1)[0].content);
    else free.push(slot);
  }

  for (const slot of free) {
    const item = waiting.shift();
    slot.dataset.key = item?.key ?? '';
    refill(slot, item?.content ?? []);
  }

  for (const { key, content } of waiting) {
    const slot = element('div', content, 'slot');
    slot.dataset.key = key;
    list.append(slot);
  }
}

// Changes the page, and scrolls so that the slot stays under the pointer if a part above it grows.
function holdStill(slot, change) {
  const top = slot?.getBoundingClientRect().top;
  change();
  if (slot?.isConnected) scrollBy(0, slot.getBoundingClientRect().top - top);
}
