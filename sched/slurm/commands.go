package slurm

import (
	"fmt"
	"strings"

	"dfs/net/shell"
)

// Commands are the commands of Slurm that a job finds in its PATH. Package jobcmd implements them.
var Commands = []string{"srun", "scontrol", "sbatch", "salloc"}

// Profile returns a start-up file for shells. It puts dir, which has the Commands, back into a PATH that a login has
// reset. bash also finds them after the script itself has replaced PATH. The redirection hides the file from "bash -x".
// The first shell of a job also tells its process ID.
func Profile(dir string) []byte {
	const text = `{
	case :${PATH-}: in *:%[1]s:*) ;; *) PATH=%[1]s${PATH:+:$PATH} ;; esac
	export SLURM_TASK_PID="${SLURM_TASK_PID-$$}"
	command_not_found_handle() {
		case $1 in %[2]s) PATH=%[1]s:$PATH exec "$@" ;; esac
		echo "$0: line ${BASH_LINENO-}: $1: command not found" >&2
		return 127
	}
} 2>/dev/null
`
	return fmt.Appendf(nil, text, shell.Quote(dir), strings.Join(Commands, " | "))
}
