// Progressive enhancements: clipboard access, keyboard shortcuts and hiding revealed values. The UI also works without them.
'use strict'
{
  const HIDE_AFTER_MS = 60000
  const find = (selector, within = document) => within.querySelector(selector)
  document.documentElement.classList.add('js')

  // Check the content type because a proxy may respond with its own HTML page.
  const isText = (response) => response.headers.get('Content-Type')?.startsWith('text/plain')

  const announce = (text, isVisible = false) => {
    const announcer = find('#announcer')
    Object.assign(announcer, { textContent: text, className: isVisible ? 'toast' : 'sr' })
    setTimeout(() => { if (announcer.textContent === text) Object.assign(announcer, { textContent: '', className: 'sr' }) }, 4000)
  }

  // A field named `method` hides the form's property of that name.
  const isPost = (form) => form?.getAttribute('method') === 'post'

  // A form is submitted once. These listeners come first, so that they can stop the others.
  const ignore = (event) => { event.preventDefault(); event.stopImmediatePropagation() }
  // The second half of a double click may land on another button, in a dialog or page that the first half has opened.
  addEventListener('click', (event) => { if (event.detail > 1 && event.target.closest('button')) ignore(event) }, true)
  // A button waits for its response. No event reports a download or a cancelled navigation, so the wait has a limit.
  const RESPONSE_WAIT_MS = 10000
  const awaited = new WeakMap()
  const actionOf = ({ submitter }) => `${submitter?.name}=${submitter?.value}`
  addEventListener('submit', (event) => {
    const sent = awaited.get(event.target)
    if (sent?.action === actionOf(event) && event.timeStamp < sent.at + RESPONSE_WAIT_MS) ignore(event)
  }, true)
  addEventListener('submit', (event) => {
    if (event.defaultPrevented || !isPost(event.target)) return
    awaited.set(event.target, { action: actionOf(event), at: event.timeStamp })
  })
  // Reloading the result of a form then fetches its address, instead of submitting the form again.
  history.replaceState(history.state, '')

  // Copy the value to the clipboard without adding it to the DOM. If that fails, submit the form to display it.
  const displayedValue = (button) => find('.open', button.closest('.value, .pairs > div'))
  const valueToCopy = async (button) => {
    if ('copy' in button.dataset) {
      const value = displayedValue(button)
      return { text: value.textContent, isBase64: value.matches('.base64') }
    }
    const body = new URLSearchParams(new FormData(button.form, button))
    const address = button.form.getAttribute('action') || location.href
    const response = await fetch(address, { method: 'POST', headers: { Accept: 'text/plain' }, body })
    if (!response.ok || !isText(response)) throw Object.assign(new Error('no value'), { status: response.status })
    // `response.text()` would drop a leading byte order mark.
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(await response.arrayBuffer())
    return { text, isBase64: response.headers.get('X-Value-Encoding') === 'base64' }
  }
  // The Clipboard API exists only in secure contexts. Over plain HTTP, the copy command works for a few seconds after a click.
  const writeToClipboard = async (value) => {
    if (navigator.clipboard && window.ClipboardItem) {
      const blob = value.then(({ text }) => new Blob([text], { type: 'text/plain' }))
      return navigator.clipboard.write([new ClipboardItem({ 'text/plain': blob })])
    }
    const { text } = await value
    let isWritten = false
    const write = (event) => { event.clipboardData.setData('text/plain', text); event.preventDefault(); isWritten = true }
    addEventListener('copy', write)
    document.execCommand('copy')
    removeEventListener('copy', write)
    if (!isWritten) throw new Error('the copy command is unavailable')
  }
  const confirm = (button, { isBase64 }) => {
    const icon = find('use', button)
    const before = icon.getAttribute('href')
    if (!before.endsWith('#i-check')) setTimeout(() => icon.setAttribute('href', before), 2000)
    icon.setAttribute('href', before.replace(/#.*/, '#i-check'))
    announce(isBase64 ? 'This value is binary, so it was copied as base64.' : 'Copied', isBase64)
  }
  const copyManually = (button) => {
    if (!('copy' in button.dataset)) return button.form.requestSubmit(button)
    getSelection().selectAllChildren(displayedValue(button))
    announce('The clipboard is unavailable. The value is selected, so you can copy it manually.', true)
  }
  // The clipboard is emptied, so that the next paste does not put an earlier secret where this value belongs.
  const reportFailedCopy = async (button, { status }) => {
    await writeToClipboard(Promise.resolve({ text: '' })).catch(() => {})
    if (status === 404) return announce('Nothing was copied, because this value no longer exists. Reload the page.', true)
    announce('Nothing was copied.', true)
    button.form.requestSubmit(button)
  }
  addEventListener('click', (event) => {
    for (const menu of document.querySelectorAll('details.menu[open]')) if (!menu.contains(event.target)) menu.open = false
    const button = event.target.closest('[data-copy], button[name=copy]')
    if (!button) return
    ignore(event)
    const value = valueToCopy(button)
    const onFailure = () => value.then(() => copyManually(button), (error) => reportFailedCopy(button, error))
    writeToClipboard(value).then(async () => confirm(button, await value), onFailure)
  }, true)

  // Each shortcut activates the control with the matching `accesskey`.
  addEventListener('keydown', (event) => {
    if (event.key === 'Escape') {
      for (const menu of document.querySelectorAll('details.menu[open]')) menu.open = false
      find('#part > .toast')?.remove()
    }
    if (event.ctrlKey || event.altKey || event.metaKey || event.target.closest('input, select, textarea, dialog')) return
    if (!/^[/ncrs]$/.test(event.key)) return
    const control = find(`[accesskey="${event.key}"]`)
    if (!control) return
    event.preventDefault()
    control.matches('input') ? control.focus() : control.click()
  })

  addEventListener('htmx:load', (event) => {
    // Tabs overflow on phones. Scroll the current one into view without scrolling the page.
    const tab = find('.tabs [aria-current]', event.target)
    if (tab) tab.parentNode.scrollLeft += tab.getBoundingClientRect().left - tab.parentNode.getBoundingClientRect().left - 16
    for (const dialog of event.target.querySelectorAll('dialog[open]:not(:modal)')) { dialog.close(); dialog.showModal() }
    // Clear a revealed value after a minute, even if the server is unreachable.
    for (const hide of event.target.querySelectorAll('[name=hide]')) {
      setTimeout(() => {
        if (!hide.isConnected) return
        find('.open', hide.closest('.value, .pairs > div')).textContent = ''
        hide.click()
      }, HIDE_AFTER_MS)
    }
  })
  // Keep revealed values out of the back/forward cache.
  addEventListener('pagehide', () => {
    for (const open of document.querySelectorAll('.open')) open.textContent = ''
    for (const holder of document.querySelectorAll('#editor, a[href^="data:"]')) holder.remove()
  })
  addEventListener('pageshow', (event) => { if (event.persisted) location.reload() })
  // Restore focus if the swap removed the focused element.
  addEventListener('htmx:afterSettle', (event) => {
    if (event.target.id === 'part' && document.activeElement === document.body) event.target.focus({ preventScroll: true })
  })
  addEventListener('htmx:sendError', () => { find('#offline').hidden = false })
  addEventListener('htmx:beforeOnLoad', () => { find('#offline').hidden = true })
  // During an outage the response is a whole page, which must not replace the user's input.
  addEventListener('htmx:beforeSwap', ({ detail }) => {
    if (detail.xhr.status < 500 || !/^\s*<!DOCTYPE/i.test(detail.serverResponse)) return
    detail.shouldSwap = false
    find('#offline').hidden = false
  })

  // Polyfill for browsers that do not support `commandfor`.
  if (!('commandForElement' in HTMLButtonElement.prototype)) {
    addEventListener('click', (event) => {
      const button = event.target.closest('[commandfor]')
      const dialog = button && document.getElementById(button.getAttribute('commandfor'))
      if (dialog) button.getAttribute('command') === 'close' ? dialog.close() : dialog.showModal()
    })
  }

  // Load a selected file into the text area for review. Only UTF-8 and UTF-16 with a byte order mark are accepted, since
  // other encodings would be silently corrupted. The file never reaches the server's decoder, and TextDecoder doesn't
  // select the encoding by the mark.
  const readTextFile = async (file) => {
    const bytes = new Uint8Array(await file.arrayBuffer())
    const bom = bytes[0] << 8 | bytes[1]
    const encoding = bom === 0xfffe ? 'utf-16le' : bom === 0xfeff ? 'utf-16be' : 'utf-8'
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
    if (text.includes('\0')) throw new TypeError('not text')
    return text
  }
  addEventListener('change', (event) => {
    const file = event.target.matches('[data-into]') && event.target.files[0]
    if (!file) return
    const field = document.getElementById(event.target.dataset.into)
    const error = document.getElementById(`${field.id}-error`)
    const extension = file.name.toLowerCase().split('.').pop().replace('yml', 'yaml')
    const format = document.getElementById(`${field.id}-format`)
    if (format) format.value = [...format.options].some((option) => option.value === extension) ? extension : ''
    readTextFile(file).then((text) => { field.value = text; error.textContent = '' }, () => {
      event.target.value = ''
      error.textContent = `${file.name} is not valid UTF-8. Convert it to UTF-8 and select it again.`
    })
  })

  // Strip the trailing newline from a single pasted line. Text copied from a terminal often has one.
  addEventListener('paste', (event) => {
    const line = event.clipboardData?.getData('text/plain').match(/^([^\r\n]+)\r?\n$/)
    if (!line || !event.target.matches('textarea.one, #text')) return
    event.preventDefault()
    document.execCommand('insertText', false, line[1])
  })

  // Check the session and the quorum before submitting so that input is not lost. This also refreshes the CSRF token, in
  // case the user signed in again in another tab.
  const FORM_BYTES_MAX = 2 * 1024 * 1024
  const hasUserInput = (form) => isPost(form) && form.closest('#part') && find('textarea, input:not([type=hidden]), [name=draft]', form)
  const showError = (form, ...content) => {
    const note = document.createElement('p')
    const text = document.createElement('span')
    note.className = 'note bad'
    note.id = 'unsent'
    note.setAttribute('role', 'alert')
    text.append(...content)
    note.append(text)
    form.before(note)
    note.scrollIntoView({ block: 'nearest' })
  }
  const prepareSubmit = async (form, button) => {
    find('#unsent')?.remove()
    if (`${new URLSearchParams(new FormData(form, button))}`.length > FORM_BYTES_MAX) {
      showError(form, 'The form was not submitted because it exceeds the 2 MiB limit. Use the CLI for larger files.')
      return false
    }
    const response = await fetch('/ui/form-token?consistency=linearizable', { method: 'POST' }).catch(() => null)
    const token = response?.ok && isText(response) && await response.text().catch(() => '')
    if (token) {
      form.elements.form_token.value = token
      return true
    }
    if (response?.status === 401) {
      const link = document.createElement('a')
      Object.assign(link, { href: '/ui/sign-in', target: '_blank', textContent: 'Sign in using a new tab' })
      showError(form, 'The form was not submitted because your session has ended. ', link, ', then try again here. Your input has been kept.')
    } else showError(form, 'The form was not submitted because the vault is unavailable. Your input has been kept, so you can try again.')
    return false
  }
  const pending = new WeakSet()
  const approved = new WeakSet()
  const deferSubmit = (event, form, button, submit) => {
    ignore(event)
    if (pending.has(form)) return
    pending.add(form)
    prepareSubmit(form, button).then((isReady) => { pending.delete(form); if (isReady) submit() })
  }
  addEventListener('submit', (event) => {
    const form = event.target
    if (!hasUserInput(form) || approved.delete(form)) return
    deferSubmit(event, form, event.submitter, () => { approved.add(form); form.requestSubmit(event.submitter) })
  }, true)
  addEventListener('htmx:confirm', (event) => {
    const button = event.detail.elt
    if (button.matches('button') && hasUserInput(button.form)) deferSubmit(event, button.form, button, () => event.detail.issueRequest(true))
  })

  // The project editor. The server marks the changes that it has seen, and the fields tell the rest.
  const isEdited = (field) => field.value !== field.defaultValue
  const editorFields = () => [...document.querySelectorAll('#editor textarea')]
  addEventListener('beforeunload', (event) => {
    if (find('#editor[data-unsaved]') || editorFields().some(isEdited)) event.preventDefault()
  })
  addEventListener('input', ({ target }) => {
    if (!target.matches('.cell:not(.changed) textarea')) return
    target.parentNode.classList.toggle('edited', isEdited(target))
    const counter = find('#change-count')
    const count = Number(counter.dataset.count) + document.querySelectorAll('.cell.edited').length
    counter.textContent = count ? `${count} unsaved change${count > 1 ? 's' : ''}` : ''
  })
  // Select a value that was just revealed, so that a paste replaces it.
  addEventListener('htmx:load', ({ target }) => find('.cell [autofocus]', target)?.select())
  // htmx sends the button that has the focus, which may have moved during the check of the session.
  addEventListener('htmx:configRequest', ({ detail }) => {
    if (detail.elt.id !== 'editor') return
    for (const { name } of detail.elt.querySelectorAll('button')) detail.formData.delete(name)
    const button = detail.triggeringEvent.submitter
    if (button) detail.formData.set(button.name, button.value)
  })
  // The response replaces the form. One that opens a cell keeps every field, so the cursor and anything typed in the
  // meantime move to the new form. During other requests, the fields are locked.
  const opensCell = ({ requestConfig }) => requestConfig.triggeringEvent?.submitter?.name === 'open'
  let sentValues = new Map()
  addEventListener('htmx:beforeSend', ({ detail }) => {
    sentValues = new Map(editorFields().map((field) => [field, field.value]))
    for (const field of editorFields()) field.readOnly = !opensCell(detail)
  })
  addEventListener('htmx:afterRequest', () => { for (const field of editorFields()) field.readOnly = false })
  const carryOver = (focused) => {
    for (const [old, sentValue] of sentValues) {
      const field = editorFields().find(({ name }) => name === old.name)
      if (!field) continue
      if (old.value !== sentValue) {
        field.value = old.value
        field.dispatchEvent(new Event('input', { bubbles: true }))
      }
      if (old !== focused) continue
      field.focus()
      field.setSelectionRange(old.selectionStart, old.selectionEnd)
    }
    sentValues.clear()
  }
  addEventListener('htmx:beforeSwap', ({ detail }) => {
    const { elt, triggeringEvent } = detail.requestConfig
    if (elt.id !== 'editor' || !detail.shouldSwap) return
    if (detail.xhr.status >= 400 && !detail.serverResponse.includes('id="editor"')) {
      detail.shouldSwap = false
      showError(elt, 'The vault could not handle this request. Your input has been kept, so you can try again.')
    } else if (opensCell(detail)) {
      const focused = document.activeElement
      addEventListener('htmx:afterSettle', () => carryOver(focused), { once: true })
    } else if (/^(review|restore|undo|save|insist|after|paste)$/.test(triggeringEvent.submitter?.name)) scrollTo(0, 0)
    else if (find('#new_name') && !detail.serverResponse.includes('id="key-search"')) scrollTo(0, 0)
  })
  // Hide the unchanged values of an idle editor. They disappear at once, even if the server is unreachable.
  let idle
  const conceal = () => {
    const cells = [...document.querySelectorAll('.cell:not(.changed, .edited)')]
    // Empty fields show nothing, and their user may be away to fetch a value.
    if (cells.length && cells.every((cell) => cell.firstElementChild.value === '')) return
    for (const cell of cells) cell.firstElementChild.hidden = true
    for (const shown of document.querySelectorAll('.about .open, .resolved')) shown.remove()
    for (const replaced of document.querySelectorAll('.old .open')) {
      Object.assign(replaced, { className: 'seal', textContent: '' })
      find('#reveal-current').hidden = false
    }
    find('#conceal')?.click()
  }
  for (const name of ['htmx:load', 'input', 'keydown', 'pointerdown']) {
    addEventListener(name, () => { clearTimeout(idle); idle = setTimeout(conceal, HIDE_AFTER_MS) })
  }

  // A link's code is in the URL fragment, which is not sent to the server. Move it to the form and out of the address.
  // This tab keeps a one-time code for a reload. The sign-in page keeps nothing, because its field may hold a token.
  const takeCode = () => {
    const code = find('#code, #token')
    const isRevisit = performance.getEntriesByType('navigation')[0]?.type !== 'navigate'
    // A fragment that names an element comes from a link within the page.
    const text = (!find(':target') && location.hash.slice(1)) || (isRevisit && history.state?.code)
    if (!code || !text) return
    code.value = text
    code.closest('.field').hidden = true
    find('[name=with][value=token]')?.click()
    history.replaceState(code.id === 'code' ? { code: text } : null, '', location.pathname)
  }
  takeCode()
  addEventListener('hashchange', () => {
    // A link that is opened over the result of its own form changes only the fragment.
    if (find('.alone') && !find('#code, #token') && location.hash.length > 1) location.reload()
    else takeCode()
  })
}
