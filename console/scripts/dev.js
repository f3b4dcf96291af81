// Serves the current build with the data of a node: dev.js [NODE_URL] [PORT]

import { startDevServer } from './dev-server.js';

const [node = 'http://127.0.0.1:7402', port = '7480'] = process.argv.slice(2);
await startDevServer(node, Number(port));
console.log(`http://127.0.0.1:${port}/console shows ${node}. Run \`npm run build\` after each change.`);
