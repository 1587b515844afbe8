package suspend

import _ "embed"

// NetworkScript makes NetworkManager wait for all peers of the machine. It belongs at NetworkScriptPath.
//
//go:embed pre-down.sh
var NetworkScript string

// NetworkScriptPath is relative to /etc or /usr/lib.
const NetworkScriptPath = "NetworkManager/dispatcher.d/pre-down.d/50-dfs"
