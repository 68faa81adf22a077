// Reads a list of calls, makes them with node-vault one after the other, and writes what came of each.
'use strict';

const { readFileSync } = require('node:fs');
const vault = require('node-vault')({ apiVersion: 'v1' });

async function outcome([method, ...given]) {
    try {
        return { returned: (await vault[method](...given)) ?? null };
    } catch (error) {
        return { threw: error.message, status: error.response?.statusCode ?? null };
    }
}

async function main() {
    const outcomes = [];
    for (const call of JSON.parse(readFileSync(0, 'utf8'))) outcomes.push(await outcome(call));
    process.stdout.write(JSON.stringify(outcomes));
}

main();
