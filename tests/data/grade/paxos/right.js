// A correct Paxos server on npm's xmlrpc: node right.js ID PORT HOST:PORT,HOST:PORT,...
// It calls all servers in parallel, itself too. Its dialect, in node.toml, has int ballots and refuses by faults.
"use strict";
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");
const xmlrpc = require("xmlrpc");

const [me, port] = process.argv.slice(2, 4).map(Number);
const servers = process.argv[4].split(",").map((address) => xmlrpc.createClient(`http://${address}/paxos`));
const majority = Math.floor(servers.length / 2) + 1;
const journal = fs.openSync("journal", "a+");
const slots = new Map();

function state(slot) {
  if (!slots.has(slot)) slots.set(slot, { used: 0, promised: 0, accepted: [-1, ""], chosen: [] });
  return slots.get(slot);
}

function save(slot, changes) {
  fs.writeSync(journal, JSON.stringify([slot, changes]) + "\n");
  return Object.assign(state(slot), changes);
}

// The answers of the servers that neither refused nor failed.
async function broadcast(method, ...params) {
  const call = (server) =>
    new Promise((resolve) => server.methodCall(`paxos.${method}`, params, (error, answer) => resolve(error ? [] : [answer])));
  return (await Promise.all(servers.map((server) => Promise.race([call(server), sleep(3000, [])])))).flat();
}

const methods = {
  prepare(slot, ballot) {
    if (ballot < state(slot).promised) throw new Error("too low");
    return save(slot, { promised: ballot }).accepted;
  },
  accept(slot, { n, v }) {
    if (n < state(slot).promised) throw new Error("too low");
    return save(slot, { promised: n, accepted: [n, v] }).promised;
  },
  decide: (slot, value) => save(slot, { chosen: [value] }).chosen,
  known: (slot) => state(slot).chosen,
  get: async (slot) => (state(slot).chosen.length ? state(slot).chosen : (await broadcast("known", slot)).flat()),
  async submit(slot, value) {
    for (let attempt = 0; attempt < 8 && !state(slot).chosen.length; attempt++) {
      const round = Math.floor(Math.max(state(slot).used, state(slot).promised) / 10) + 1;
      const n = save(slot, { used: 10 * round + me }).used;
      const promises = await broadcast("prepare", slot, n);
      const [, v] = promises.reduce((best, report) => (report[0] > best[0] ? report : best), [0, value]);
      if (promises.length >= majority && (await broadcast("accept", slot, { n, v })).length >= majority) {
        await broadcast("decide", slot, v);
      } else {
        await sleep(Math.random() * 2 ** attempt);
      }
    }
    return state(slot).chosen.length ? `chose ${state(slot).chosen[0]}` : "no majority";
  },
  clear() {
    slots.clear();
    fs.ftruncateSync(journal);
    return true;
  },
};

for (const line of fs.readFileSync("journal", "utf8").split("\n").filter(Boolean)) {
  const [slot, changes] = JSON.parse(line);
  Object.assign(state(slot), changes);
}
const server = xmlrpc.createServer({ host: "127.0.0.1", port });
for (const [name, method] of Object.entries(methods)) {
  server.on(`paxos.${name}`, async (_, params, answer) => {
    try {
      answer(null, await method(...params));
    } catch (error) {
      answer({ faultCode: 1, faultString: error.message });
    }
  });
}
