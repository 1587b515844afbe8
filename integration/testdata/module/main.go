// Command module is compiled to WebAssembly. It writes so many MiB into a file, and creates that file's directory.
package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

func main() {
	mebibytes, _ := strconv.Atoi(os.Args[2])
	name := os.Args[1]
	if err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o777), write(name, mebibytes)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(3)
	}
	fmt.Println("wrote", name)
}

func write(name string, mebibytes int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, mebibytes<<20))
	return cmp.Or(err, f.Close())
}
