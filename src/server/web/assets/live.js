// One stream of events for all open pages of this node in a browser. A browser opens at most six connections to one
// server, and a stream uses one for as long as it is open. This script is a shared worker; each page is a port of it.

const AGAIN_MS = 30000;

const pages = new Set();
let source = null;
// The last id that all visible pages have seen.
let after = '';
let again = 0;

const tellAll = (message) => pages.forEach((port) => port.postMessage(message));

// An id consists of the node's start and the version of its panels.
function earlier(one, other) {
  const [life, version] = one.split('.');
  const [otherLife, otherVersion] = other.split('.');
  return life === otherLife ? `${life}.${Math.min(version, otherVersion)}` : other;
}

function open() {
  source?.close();
  clearTimeout(again);
  source = null;
  if (!pages.size) return;
  source = new EventSource(`/live?after=${encodeURIComponent(after)}`);
  source.addEventListener('open', () => tellAll({ kind: 'open' }));
  source.addEventListener('panel', ({ lastEventId, data }) => {
    after = lastEventId || after;
    tellAll({ kind: 'panel', id: after, data });
  });
  source.addEventListener('error', ({ target }) => {
    // The server refused the stream because too many are open. If a stream breaks, the browser reconnects by itself.
    const isRefused = target.readyState === EventSource.CLOSED;
    tellAll({ kind: isRefused ? 'refused' : 'lost' });
    if (isRefused) again = setTimeout(open, AGAIN_MS);
  });
}

addEventListener('connect', ({ ports: [port] }) => {
  port.addEventListener('message', ({ data: { shown, ...page } }) => {
    if (!shown) {
      // The other pages keep the current stream.
      if (pages.delete(port) && !pages.size) open();
      return;
    }
    const isFirst = !pages.size;
    pages.add(port);
    // The stream repeats the events that this page has not seen. Pages that have seen them drop them.
    after = isFirst ? page.after : earlier(after, page.after);
    open();
  });
  port.start();
});
