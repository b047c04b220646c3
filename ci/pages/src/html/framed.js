// As a part of a run's page it leaves out what stands there, and says how high it is.
if (window !== parent) {
  document.documentElement.classList.add('framed');
  const tell = () => parent.postMessage(document.body.offsetHeight, '*');
  new ResizeObserver(tell).observe(document.body);
  window.addEventListener('message', tell);
}
