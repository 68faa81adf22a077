// Finds and operates the controls of any page, for `crawl.rs`. It relies on the markup conventions, not on specific screens.
'use strict'
// The warning about unsaved changes would block the crawl.
addEventListener('beforeunload', (event) => event.stopImmediatePropagation(), true)
window.crawl = {
  all: (selector, within = document) => [...within.querySelectorAll(selector)].filter((it) => it.checkVisibility()),
  label: (it) => (it.getAttribute('aria-label') ?? it.textContent).replace(/\s+/g, ' ').trim(),

  // Reduces an address to its screen: no mount, resource name or parameter values, except for the selected tab.
  screen(address) {
    const url = new URL(address)
    const [first, ...rest] = url.pathname.replace(/^\/ui\/(mounts\/.*?\/-\/)?/, '').split('/')
    const query = [...url.searchParams].map(([name, value]) => name === 'show' ? value : name)
    return `${first}${rest.length ? '/' : ''}${rest.at(-1) ? '*' : ''}?${[...new Set(query)].sort()}`
  },

  // Describes the controls that the user can reach now. Controls of the same `kind` do the same to different resources.
  controls() {
    // The crawl signs in again with the bootstrap token, so it must not revoke it.
    const isSafe = (it) => !(it.matches('.danger') && it.closest('dialog, tr, form')?.textContent.includes('bootstrap-admin'))
    const isLocal = (it) => !it.href || (it.origin === location.origin && !it.getAttribute('href').startsWith('#') && !it.target)
    const within = document.querySelector('dialog:modal') ?? document
    this.found = this.all('a[href], button:not([aria-hidden], :disabled), summary', within).filter(isSafe).filter(isLocal)
    return this.found.map((it) => {
      const here = it.closest('#part') ? this.screen(location.href).split('?')[0] : ''
      const ownText = [...it.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE).map((node) => node.data).join('')
      const action = it.href ? this.screen(it.href) : `${it.name ?? ''} ${ownText.replace(/\d+/g, '').trim().split(' ')[0]}`
      return {
        kind: `${here} ${it.tagName} ${action}`,
        instance: it.href ?? `${location.pathname} ${this.label(it)}`,
        label: this.label(it),
        isNested: !!it.closest('dialog, details > div'),
        isDestructive: it.matches('.danger') || /^(Delete|Sign out)/.test(this.label(it)),
      }
    })
  },

  // Fills the empty fields of a form. Every field that may name a host gets the address of the test's own listener.
  fill(form, word, listener, random) {
    const pick = (list) => list[random() % list.length]
    for (const group of Map.groupBy(this.all('[type=radio]', form), (radio) => radio.name).values()) pick(group).checked = true
    for (const select of this.all('select', form)) if (random() % 3 === 0) select.selectedIndex = random() % select.length
    for (const field of this.all('textarea, input:not([type]), input[type=text], input[type=password], input[type=url]', form)) {
      const label = `${field.name} ${field.labels[0]?.textContent}`
      if (/url|uri|issuer/i.test(label) || field.type === 'url') field.value = `https://${listener}`
      else if (/host|address|server/i.test(label)) field.value = listener
      else if (field.value.endsWith('/')) field.value += word
      else if (field.value || /optional/.test(label)) continue
      else if (field.list?.options.length) field.value = pick(field.list.options).value
      else field.value = field.rows > 1 ? `KEY=${word}` : word
    }
  },

  activate(index, seed, listener) {
    const it = this.found?.[index]
    if (!it?.isConnected) return
    const word = `crawl-${seed % 100000}`
    const random = () => (seed = (seed * 48271) % 2147483647)
    if (it.form && it.type === 'submit') this.fill(it.form, word, listener, random)
    // The browser does not report the status of a download.
    if (it.hasAttribute('download')) fetch(it.href).then((response) => response.arrayBuffer())
    else it.click()
  },

  inspect() {
    const width = document.documentElement.clientWidth
    const isOutside = (it) => { const box = it.getBoundingClientRect(); return box.left < 0 || box.right > width }
    const problems = [
      ...this.all('[data-error]').map((it) => `error page: ${this.label(it.parentNode)}`),
      ...this.all('#offline, #unsent').map((it) => this.label(it)),
      ...this.all('details[open] > div, dialog[open]').filter(isOutside).map((it) => `off screen: ${this.label(it)}`),
    ]
    if (document.documentElement.scrollWidth > width) problems.push('the page is wider than the screen')
    return {
      problems,
      address: location.href,
      hasMessage: this.all('[role=alert], .error').some((it) => it.textContent.trim()),
      isSignedOut: !!document.querySelector('form[action="/ui/sign-in"]'),
    }
  },
}
