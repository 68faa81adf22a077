// Injected at the start of each page under test. Runs axe and posts the results to the test server, which responds with the
// next URL.
'use strict'
const problems = []
addEventListener('securitypolicyviolation', (event) => problems.push(`blocked by ${event.violatedDirective}: ${event.blockedURI || event.sample}`))
addEventListener('error', (event) => problems.push(event.message || `${event.target.outerHTML} failed to load`), true)
addEventListener('load', async () => {
  const elements = [...document.querySelectorAll('*')].map((element) => element.localName)
  const { violations } = await axe.run({ resultTypes: ['violations'], preload: false })
  for (const { id, nodes } of violations) for (const node of nodes) problems.push(`${id}: ${node.html}: ${node.failureSummary}`)
  const width = document.documentElement.scrollWidth
  if (width > innerWidth) {
    const wide = [...document.body.querySelectorAll('*')].filter((element) => element.getBoundingClientRect().right > innerWidth)
    problems.push(`horizontal overflow: ${width} exceeds ${innerWidth} pixels: ${wide.map((element) => element.cloneNode().outerHTML).join(' ')}`)
  }
  for (const menu of document.querySelectorAll('details.menu')) {
    menu.open = true
    const { left, right } = menu.lastElementChild.getBoundingClientRect()
    const isOutside = left < 0 || right > innerWidth || document.documentElement.scrollWidth > width
    if (isOutside) problems.push(`menu opens off screen: ${menu.textContent}`)
    menu.open = false
  }
  const response = await fetch('/found' + location.pathname, { method: 'POST', body: JSON.stringify({ elements, problems }) })
  const next = await response.text()
  if (next) location.replace(next)
})
