
const byId = (id) => document.getElementById(id);

// The console page that sent the user here, or null. Session storage keeps it during single sign-on.
function nextPage() {
  const next = new URLSearchParams(location.search).get('next') ?? sessionStorage.getItem('next');
  if (!next?.startsWith('/console/')) return null;
  const url = new URL(next, location.origin);
  return url.pathname.startsWith('/console/') ? url.pathname + url.search : null;
}
let next = nextPage();
sessionStorage.removeItem('next');
byId('providers').addEventListener('click', () => next && sessionStorage.setItem('next', next));

// A link has its secret in the fragment, which no server or proxy sees. It stays in the address until it is used, so a reload works.
const link = () => new URLSearchParams(location.hash.slice(1));
const setLink = (fragment) => history.replaceState(null, '', location.pathname + location.search + fragment);
addEventListener('hashchange', () => location.reload());

function show(view) {
  const viewChanged = byId(view).hidden;
  for (const section of document.querySelectorAll('section')) section.hidden = section.id !== view;
  document.title = `${byId(`${view}-title`).textContent} – Shanraq`;
  if (viewChanged) byId(`${view}-title`).focus();
}

// The API explains a problem in English, so other languages get a sentence of their own first.
function explain(status, { pointer, detail }) {
  if (['/time', '/proof'].includes(pointer)) return t('This setup link is invalid or has expired. Restart shanraq up for a new one.');
  const reason = detail.replace(/^\/\w+: (?=the )/, '');
  if (language === 'en') return reason;
  const summary = { '/password': 'Choose a stronger password.', '/code': 'The code is wrong.' }[pointer]
    ?? { 401: 'The credentials are wrong or have expired.', 429: 'Too many attempts. Try again later.' }[status];
  return summary ? t(summary) : `${t('The request failed.')} (${reason})`;
}

// Calls the API, authenticating with the session cookie or with `key`. Throws an error whose message can be shown to the user.
async function request(method, path, body, key) {
  const headers = { 'Shanraq-Session': 'cookie' };
  if (body) headers['Content-Type'] = 'application/json';
  if (key) headers.Authorization = `Bearer ${key}`;
  const response = await fetch(path, { method, headers, body: body && JSON.stringify(body) });
  const result = await response.json();
  if (!response.ok) throw Object.assign(new Error(explain(response.status, result)), { status: response.status });
  return result;
}

// Runs a WebAuthn ceremony: 'create' registers a passkey, and 'get' authenticates with one.
async function runCeremony(method, { options, question }) {
  const parser = { create: 'parseCreationOptionsFromJSON', get: 'parseRequestOptionsFromJSON' }[method];
  if (!window.PublicKeyCredential?.[parser]) throw new Error('This browser does not support passkeys. Use a newer browser and open this page over https://.');
  try {
    const credential = await navigator.credentials[method]({ publicKey: PublicKeyCredential[parser](options) });
    return { question, answer: credential.toJSON() };
  } catch (error) {
    const host = options.rpId ?? options.rp.id;
    throw new Error({
      NotAllowedError: 'No passkey was used. The request was cancelled or timed out, or you have no passkey for this ledger.',
      InvalidStateError: 'This device already has a passkey for your account.',
      SecurityError: t('Passkeys for this ledger work only at {0}, not at {1}.', host, location.hostname),
    }[error.name] ?? error.message);
  }
}

// Runs one action at a time by disabling the buttons, and displays any error.
async function runAction(action) {
  const buttons = [...document.querySelectorAll('button')];
  byId('problem').hidden = true;
  byId('done').textContent = '';
  buttons.forEach((button) => { button.disabled = true; });
  try {
    await action();
  } catch (error) {
    byId('problem').textContent = t(error.message);
    byId('problem').hidden = false;
    byId('problem').scrollIntoView({ block: 'nearest' });
  } finally {
    buttons.forEach((button) => { button.disabled = false; });
  }
}
const on = (id, type, handler) => byId(id).addEventListener(type, (event) => {
  event.preventDefault();
  runAction(() => handler(event));
});

function passkeyItem(passkey) {
  const [entry, text, remove] = ['li', 'div', 'button'].map((tag) => document.createElement(tag));
  const name = passkey.name || t('Passkey');
  const created = new Date(Number(BigInt(passkey.made) / 1000000n)).toLocaleDateString(language, { dateStyle: 'medium' });
  text.textContent = t(passkey.proves_alone ? '{0}, since {1}' : '{0}, since {1}, used with your password', name, created);
  remove.textContent = t('Remove');
  remove.className = 'secondary';
  remove.setAttribute('aria-label', `${t('Remove')} ${name}`);
  remove.addEventListener('click', () => runAction(async () => {
    if (!confirm(t('Remove {0}? This logs you out of your other sessions.', name))) return;
    await request('POST', `/v1/access/me/passkeys/${passkey.id}/end`);
    await render();
    byId('done').textContent = t('{0} was removed.', name);
  }));
  entry.append(text, remove);
  return entry;
}

// Renders the logged-in view or the login form. A newly issued `session` may add a restricted scope and recovery codes.
async function render(session = {}) {
  if (!isSecureContext) throw new Error('This connection is not encrypted, so others could read it. Open this page over https://.');
  const me = await request('GET', '/v1/access/me').catch((error) => {
    // A stale session cookie must not prevent a new login.
    if ([401, 429].includes(error.status)) return {};
    throw error;
  });
  const isLoggedIn = Boolean(me.name);
  const hasLink = link().has('setup') || link().has('invitation');
  // Browsers refuse passkeys at an IP address. Single sign-on must stay at the address that its provider knows.
  const isLoopbackAddress = location.protocol === 'http:' && ['127.0.0.1', '[::1]'].includes(location.hostname);
  if (isLoopbackAddress && (hasLink || !isLoggedIn && !byId('providers').children.length)) {
    return location.replace(Object.assign(new URL(location), { hostname: 'localhost' }));
  }
  if (link().has('setup') && me.closed) {
    setLink('');
    await render();
    throw new Error('An administrator already exists, so this setup link no longer works.');
  }
  if (hasLink) {
    byId('first-administrator').hidden = !link().has('setup');
    return show('welcome');
  }
  if (next) byId('console').href = next;
  // A user who must add a second factor or note recovery codes stays here.
  if (isLoggedIn && next && !session.scope && !session.recovery_codes?.length) return location.replace(next);
  const passkeys = isLoggedIn ? (await request('GET', '/v1/access/me/passkeys')).passkeys : [];
  byId('who').textContent = me.name ?? '';
  byId('passkeys').replaceChildren(...passkeys.map(passkeyItem));
  byId('no-passkeys').hidden = passkeys.length > 0;
  byId('limited').hidden = !session.scope;
  byId('console').hidden = Boolean(session.scope);
  const codes = (session.recovery_codes ?? []).map((code) => Object.assign(document.createElement('li'), { textContent: code }));
  byId('recovery-codes').replaceChildren(...codes);
  byId('recovery').hidden = codes.length === 0;
  show(isLoggedIn ? 'inside' : 'outside');
}

on('by-passkey', 'click', async () => {
  const challenge = await request('POST', '/v1/access/login/passkey/begin', {});
  await render(await request('POST', '/v1/access/login/passkey', await runCeremony('get', challenge)));
});
on('by-password', 'submit', async ({ target, submitter }) => {
  const [name, password, code] = ['name', 'password', 'code'].map((field) => target.elements[field].value);
  const credentials = { name: name.trim(), password };
  if (code.trim()) credentials.code = code.trim();
  // The device token from an earlier login exempts this one from backoff caused by other clients' failed attempts.
  const deviceToken = localStorage.getItem(`device ${credentials.name}`);
  if (deviceToken) credentials.device = deviceToken;
  if (submitter?.value === 'key') {
    Object.assign(credentials, await runCeremony('get', await request('POST', '/v1/access/login/passkey/begin', { name: credentials.name })));
  }
  const session = await request('POST', '/v1/access/login', credentials);
  localStorage.setItem(`device ${credentials.name}`, session.device);
  target.reset();
  await render(session);
});

// The invitation and the authenticator app's state, while the password form is open.
let enrolment = null;

async function acceptInvitation(key, submitter) {
  if (submitter?.value !== 'password') {
    const registration = await runCeremony('create', await request('GET', '/v1/access/me/passkeys/begin', undefined, key));
    return finishInvitation(await request('POST', '/v1/access/me/passkeys', registration, key));
  }
  const app = await request('GET', '/v1/access/me/factor', undefined, key);
  enrolment = { key, factor: app.factor };
  byId('app-secret').textContent = app.secret.match(/.{1,4}/g).join(' ');
  byId('app-link').href = app.link;
  drawQrCode(app.qr_code ?? []);
  show('enrolment');
}
function drawQrCode(rows) {
  const margin = 4;
  const size = rows.length + 2 * margin;
  const squares = rows.flatMap((row, y) => [...row].map((module, x) => (module === '1' ? `M${x + margin} ${y + margin}h1v1h-1z` : '')));
  byId('app-qr').setAttribute('viewBox', `0 0 ${size} ${size}`);
  byId('app-modules').setAttribute('d', squares.join(''));
}
async function finishInvitation(session) {
  if (link().has('first')) next = '/console/setup';
  else if (link().has('invitation')) next ??= '/console/';
  setLink('');
  for (const form of document.forms) form.reset();
  byId('app-secret').textContent = '';
  byId('app-link').removeAttribute('href');
  await render(session);
}
on('by-invitation', 'submit', ({ submitter }) => acceptInvitation(byId('invitation').value.trim(), submitter));
on('by-link', 'submit', async ({ submitter }) => {
  if (link().has('setup')) {
    const [time, proof] = link().get('setup').split('.');
    const { key } = await request('POST', '/v1/access/open', { name: byId('administrator').value.trim(), time, proof });
    setLink(`#first&invitation=${key}`);
    byId('first-administrator').hidden = true;
  }
  await acceptInvitation(link().get('invitation'), submitter);
});
on('new-login', 'submit', async () => {
  const password = byId('new-password').value;
  if (password !== byId('repeated-password').value) throw new Error('The passwords differ.');
  const login = { password, factor: enrolment.factor, code: byId('new-code').value.replaceAll(' ', '') };
  await finishInvitation(await request('POST', '/v1/access/me/login', login, enrolment.key));
});
on('new-passkey', 'submit', async ({ target }) => {
  const registration = await runCeremony('create', await request('GET', '/v1/access/me/passkeys/begin'));
  const name = target.elements.device.value.trim();
  const session = await request('POST', '/v1/access/me/passkeys', { ...registration, name });
  target.reset();
  await render(session);
  byId('done').textContent = t('{0} was added.', name);
});
on('log-out', 'click', async () => {
  await request('POST', '/v1/access/me/logout');
  await render();
});
runAction(() => render());
