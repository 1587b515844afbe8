package disk

import (
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// Only an id that is never reused distinguishes a mount from a later one.
func TestMountIDIsUnknownWithoutUniqueKernelID(t *testing.T) {
	idFromStatx := func(mask uint32, id uint64, err error) MountID {
		return mountIDOf("/", nil, func(_ int, _ string, _, _ int, x *unix.Statx_t) error {
			x.Mask = mask
			x.Mnt_id = id
			return err
		})
	}
	const basic = unix.STATX_BASIC_STATS

	for name, id := range map[string]MountID{
		"Linux 5.8 to 6.7": idFromStatx(basic|unix.STATX_MNT_ID, 31, nil),
		"before Linux 5.8": idFromStatx(basic, 0, nil),
		"no answer":        idFromStatx(0, 0, unix.EIO),
	} {
		if id != UnknownMount || id.SameAs(id) {
			t.Errorf("%s: %q", name, id)
		}
	}

	unique := idFromStatx(basic|unix.STATX_MNT_ID_UNIQUE, 31, nil)
	if unique == UnknownMount || !unique.SameAs(unique) {
		t.Errorf("a unique id gives %q", unique)
	}
	if other := idFromStatx(basic|unix.STATX_MNT_ID_UNIQUE, 32, nil); other.SameAs(unique) {
		t.Errorf("two mounts are both %q", unique)
	}
}

// With real mounts and the reusable ids of old kernels: a pinned mount lasts, and a disk that was removed and mounted
// again does not.
func TestPinnedMountIDChangesOnlyOnRemount(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("none", dir, "tmpfs", 0, ""); err != nil {
		testenv.Lacks(t, testenv.Mounts, err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	replug := func() {
		must(unix.Unmount(dir, unix.MNT_DETACH))
		must(unix.Mount("none", dir, "tmpfs", 0, ""))
	}
	idWithPin := func(p MountPin) MountID {
		return mountIDOf(dir, &p, func(fd int, path string, flags, mask int, x *unix.Statx_t) error {
			return unix.Statx(fd, path, flags, mask&^unix.STATX_MNT_ID_UNIQUE, x)
		})
	}

	pin, release := PinMount(dir)
	first := idWithPin(pin)
	if !idWithPin(pin).SameAs(first) {
		t.Errorf("the pinned mount has not lasted: %q", first)
	}
	if id := idWithPin(MountPin{Mount: pin.Mount}); id != UnknownMount {
		t.Errorf("an id without a token gives %q", id)
	}

	replug()
	if id := idWithPin(pin); id != UnknownMount {
		t.Errorf("a new mount under the old pin is %q", id)
	}

	release()
	replug() // the kernel may use the first id again
	pin, release = PinMount(dir)
	defer release()
	if id := idWithPin(pin); id == UnknownMount || id.SameAs(first) {
		t.Errorf("the first mount was %q, and a new one with a new pin is %q", first, id)
	}
}
