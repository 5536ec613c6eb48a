// Optional conveniences. Every page works without this script.

const POLL_INTERVAL_MS = 5000;

// A browser cannot return to an uncached answer to a POST. replaceState turns its history entry into a GET, and a search
// or a preview is then posted again from the entry's state.
function keepHistoryUsable() {
  const fields = document.querySelector('[data-resume]')?.dataset.resume;
  if (fields) return history.replaceState({ fields }, '', location.href);
  const saved = history.state?.fields;
  const page = new URL(document.querySelector('footer [name=next]')?.value ?? location.href, location.href);
  history.replaceState(null, '', page.pathname === location.pathname ? location.href : page);
  if (!saved) return;
  const form = Object.assign(document.createElement('form'), { method: 'post', action: location.href, hidden: true });
  for (const [name, value] of new URLSearchParams(saved)) {
    form.append(Object.assign(document.createElement('input'), { type: 'hidden', name, value }));
  }
  document.body.append(form);
  document.body.inert = true;
  form.submit();
}

keepHistoryUsable();

document.addEventListener('keydown', (event) => {
  const search = document.getElementById('search');
  const isTyping = event.target.closest('input, textarea, select');
  if (event.key === '/' && search && !isTyping && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    search.focus();
  }
});

document.querySelector('[aria-invalid=true]')?.focus();

document.querySelectorAll('[data-prepend-origin]').forEach((link) => link.prepend(location.origin));

// Resolves to the parsed page, or to null. Unlike DOMParser, XMLHttpRequest needs no Trusted Types policy.
function load(url) {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open('GET', url);
    request.responseType = 'document';
    request.timeout = 3 * POLL_INTERVAL_MS;
    request.onloadend = () => resolve(request.status === 200 ? request.response : null);
    request.send();
  });
}

// Replacing a panel would take away the focus or the selection inside it.
function isInUse(panel) {
  const selection = getSelection();
  return panel.querySelector(':focus-visible') || (!selection.isCollapsed && panel.contains(selection.anchorNode));
}

function showOffline(isOffline) {
  const region = document.getElementById('offline');
  const notice = region.querySelector('.notice');
  if (!isOffline) notice?.remove();
  else if (!notice) region.append(region.querySelector('template').content.cloneNode(true));
}

async function refresh() {
  const pages = new Map();
  let isOffline = false;
  for (const panel of document.querySelectorAll('[data-poll][id]')) {
    const url = panel.dataset.poll || location.href;
    if (!pages.has(url)) pages.set(url, await load(url));
    const fresh = pages.get(url)?.getElementById(panel.id);
    if (!fresh) isOffline = true;
    else if (!isInUse(panel) && !fresh.isEqualNode(panel)) panel.replaceWith(fresh);
  }
  showOffline(isOffline);
}

async function poll() {
  if (!document.hidden) await refresh();
  setTimeout(poll, POLL_INTERVAL_MS);
}

if (document.querySelector('[data-poll]')) setTimeout(poll, POLL_INTERVAL_MS);

// The login page cannot read the console's cookies.
localStorage.setItem('language', document.documentElement.lang);
