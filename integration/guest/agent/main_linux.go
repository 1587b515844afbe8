// Command agent runs in a guest, and executes the commands of the test outside.
package main

import (
	"encoding/gob"
	"fmt"
	"log"
	"os"
	"os/exec"
	"syscall"
	"time"

	"dfs/integration/guest/call"
)

func main() {
	port, err := os.OpenFile("/dev/virtio-ports/"+call.Port, os.O_RDWR, 0)
	if err != nil {
		log.Fatal(err) // systemd tries again; udev may not have created the link yet
	}
	in, out := gob.NewDecoder(port), gob.NewEncoder(port)
	for result := (call.Result{}); ; {
		if err := out.Encode(result); err != nil {
			log.Fatal(err)
		}
		var c call.Command
		if err := in.Decode(&c); err != nil {
			log.Fatal(err)
		}
		result = run(c)
	}
}

func run(c call.Command) call.Result {
	// A file and not a pipe, because processes that the command leaves running may keep it open.
	output, err := os.CreateTemp("/run", "agent-")
	if err != nil {
		return call.Result{Output: err.Error(), Code: -1}
	}
	defer os.Remove(output.Name())
	defer output.Close()

	cmd := exec.Command("sh", "-ec", c.Lines)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return call.Result{Output: err.Error(), Code: -1}
	}

	ended := make(chan int, 1)
	go func() {
		cmd.Wait()
		ended <- cmd.ProcessState.ExitCode()
	}()
	result := call.Result{Code: -1}
	select {
	case result.Code = <-ended:
	case <-time.After(c.Within): // do not wait for its end: a process in a hung mount may not die
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		fmt.Fprintf(output, "\nkilled after %v\n", c.Within)
	}

	text, err := os.ReadFile(output.Name())
	if err != nil {
		return call.Result{Output: err.Error(), Code: -1}
	}
	result.Output = string(text)
	return result
}
