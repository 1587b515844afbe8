// Command winetest is `go test` for Windows, under Wine. It takes the same arguments:
//
//	go run ./integration/wine/winetest -run MeetsContract ./blockstore/segment
package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"dfs/integration/wine"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "winetest:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	prefix, err := wine.Open()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, prefix.Close()) }()

	cmd := prefix.Go(append([]string{"test", "-exec", "wine"}, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { cmd.Process.Signal(<-stop) }() // it ends with the program
	return cmd.Wait()
}
