// Parses each .env text of the JSON list in a file, and prints the results as JSON.
const texts = JSON.parse(require('node:fs').readFileSync(process.argv[2], 'utf8'))
console.log(JSON.stringify(texts.map((text) => require('dotenv').parse(text))))
