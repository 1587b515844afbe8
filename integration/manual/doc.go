// Package manual tests the manual: README.md, ARCHITECTURE.md and the pages in docs/.
//
// docs/commands.md is generated from the programs; `make docs` writes it. The tests check every command, flag,
// variable, exit code and link on the pages, and run the examples on a small cluster:
//
//	console    a shell runs each line that begins with "$ "; the lines below it are its output, where ... stands for
//	           any text, and for any lines if it is alone on a line. A JSON document may have more fields than shown
//	protocol   "> " is sent to the port of the JSON protocol and "< " is the answer. In it, "..." stands for any
//	           value, and a number from 1001 on for a number that the cluster chose, the same each time
//	LANG FILE  the block is written to FILE, for later examples on the same page
//
// README, the guide, the page for offices and the how-tos for rclone have their own tests, which also run other blocks.
package manual
