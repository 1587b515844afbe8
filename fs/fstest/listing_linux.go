package fstest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// callListing is listing DIR N, for an even N. It lists a directory with files 0 to N-1 (see fill) in small steps, and
// changes other names between them. It returns "whole" if each file that existed all the time was listed exactly once.
func callListing(r *scriptRunner, args []string) (any, error) {
	dir := args[0]
	n := int(intArg(args, 1))
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)

	seen := map[string]int{}
	for step := 0; ; step++ {
		list, err := getdents(fd, 4096)
		if err != nil {
			return nil, err
		}
		if len(list) == 0 {
			break
		}
		for _, e := range list {
			seen[e.name]++
		}
		if err := changeOtherNames(r, dir, n, step); err != nil {
			return nil, err
		}
	}

	for i := range n {
		count := seen[fmt.Sprint(i)]
		if stayed := i%2 == 0; (stayed && count != 1) || count > 1 {
			return fmt.Sprintf("%d was listed %d times", i, count), nil
		}
	}
	return "whole", nil
}

// changeOtherNames removes files with odd numbers, creates others, and renames some.
func changeOtherNames(r *scriptRunner, dir string, n, step int) error {
	for i := range 3 {
		pathOf := func(what string) string { return fmt.Sprintf("%s/%s%d.%d", dir, what, step, i) }
		if err := r.unlink(fmt.Sprintf("%s/%d", dir, (step*6+2*i+1)%n)); err != nil && err != unix.ENOENT {
			return err
		}
		stableName := 2 * ((step*3 + i) % (n / 2)) // take turns, because the number of links to a file is limited
		if err := r.link(fmt.Sprintf("%s/%d", dir, stableName), pathOf("new")); err != nil {
			return err
		}
		if err := r.rename(pathOf("new"), pathOf("moved"), nil); err != nil {
			return err
		}
	}
	return nil
}

// remainingEntries calls getdents64(2) with a buffer of size bytes until the end of the directory.
func remainingEntries(fd, size int) (all []dirent, err error) {
	for {
		list, err := getdents(fd, size)
		if err != nil || len(list) == 0 {
			return all, err
		}
		all = append(all, list...)
	}
}

func namesOf(list []dirent) []string {
	var names []string
	for _, e := range list {
		names = append(names, e.name)
	}
	return names
}

// callSteps is steps NAME SIZE. It lists an open directory with a buffer of SIZE bytes.
func callSteps(r *scriptRunner, args []string) (any, error) {
	list, err := remainingEntries(kernelCalls{r}.fd(args[0]), int(intArg(args, 1)))
	names := namesOf(list)
	slices.Sort(names)
	return strings.Join(names, " "), err
}

// withOpenDir opens a directory for call.
func withOpenDir(path string, call func(fd int) (any, error)) (any, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	return call(fd)
}

// callSeekdir seeks back to offsets of a listing, beginning with the last. It returns "same" if the same entries follow
// as before.
func callSeekdir(_ *scriptRunner, args []string) (any, error) {
	return withOpenDir(args[0], func(fd int) (any, error) {
		all, err := remainingEntries(fd, 1024)
		if err != nil {
			return nil, err
		}
		for i := len(all) - 1; i >= 0; i -= 7 {
			if _, err := unix.Seek(fd, all[i].next, 0); err != nil {
				return nil, err
			}
			list, err := remainingEntries(fd, 32<<10)
			if err != nil {
				return nil, err
			}
			if !slices.Equal(namesOf(list), namesOf(all[i+1:])) {
				return fmt.Sprintf("after %s: %q", all[i].name, namesOf(list)), nil
			}
		}
		return "same", nil
	})
}

// dirTypes maps the types of getdents64(2) to names.
var dirTypes = map[byte]string{
	unix.DT_REG:  "file",
	unix.DT_DIR:  "dir",
	unix.DT_LNK:  "link",
	unix.DT_FIFO: "fifo",
	unix.DT_SOCK: "socket",
	unix.DT_CHR:  "char",
	unix.DT_BLK:  "block",
}

// callTypes compares the types and inode numbers of a listing with stat, including "." and "..". It returns "right" if
// they are equal.
func callTypes(r *scriptRunner, args []string) (any, error) {
	return withOpenDir(args[0], func(fd int) (any, error) {
		all, err := remainingEntries(fd, 1024)
		if err != nil {
			return nil, err
		}
		for _, e := range all {
			st, err := r.stat(args[0]+"/"+e.name, false)
			if err != nil {
				return nil, err
			}
			if st.ino != e.ino || dirTypes[e.kind] != st.kind {
				return fmt.Sprintf("%s: inode %d of type %d, stat says %d, %s",
					e.name, e.ino, e.kind, st.ino, st.kind), nil
			}
		}
		return "right", nil
	})
}

// callEmpty removes the files of a directory while it lists them, and returns their number.
func callEmpty(r *scriptRunner, args []string) (any, error) {
	return withOpenDir(args[0], func(fd int) (any, error) {
		n := 0
		for {
			list, err := getdents(fd, 1024)
			if err != nil || len(list) == 0 {
				return fmt.Sprint(n), err
			}
			for _, e := range list {
				if e.name == "." || e.name == ".." {
					continue
				}
				if err := r.unlink(args[0] + "/" + e.name); err != nil {
					return nil, errors.Join(fmt.Errorf("unlink %s", e.name), err)
				}
				n++
			}
		}
	})
}
