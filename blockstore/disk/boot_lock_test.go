package disk

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestMountIDIsStableWhileLockIsHeld(t *testing.T) {
	dir := t.TempDir()
	pin, release := pinByLock(dir)
	firstID := mountIDByLock(dir, &pin)
	if !mountIDByLock(dir, &pin).SameAs(firstID) {
		t.Fatalf("the boot %q has not lasted", firstID)
	}
	if mountIDByLock(dir, nil) != UnknownMount {
		t.Error("a boot is known without a pin")
	}
	if runtime.GOOS == "linux" && mountIDByLock("/proc", &pin) != UnknownMount {
		t.Error("a boot is known outside the pin's file system")
	}

	copyDir := t.TempDir() // a copy of the files, as on a disk that is plugged in again
	for name, text := range map[string]string{"LOCK": "", pinToken: pin.Token} {
		if err := os.WriteFile(filepath.Join(copyDir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := mountIDByLock(dir, &MountPin{Dir: copyDir, Token: pin.Token}); got != UnknownMount {
		t.Errorf("boot %q without the lock", got)
	}

	release()
	if leftovers, _ := os.ReadDir(dir); len(leftovers) > 0 {
		t.Errorf("%v is left", leftovers)
	}

	nextPin, release := pinByLock(dir)
	defer release()
	if mountIDByLock(dir, &pin).SameAs(firstID) || mountIDByLock(dir, &nextPin).SameAs(firstID) {
		t.Error("the boot has lasted under another holder of the lock")
	}
}

// The supervisor pins the mount, and its daemons trust the pin.
func TestMountIDIsKnownWithTrustedPin(t *testing.T) {
	dir := t.TempDir()
	pin, release := PinMount(dir)
	defer release()
	if pin == (MountPin{}) {
		t.Skip("Linux before 5.8 does not tell the id of a mount")
	}

	defer trustedPin.Store(trustedPin.Load())
	TrustPin(pin)
	if id := MountIDOf(dir); !MountIDOf(dir).SameAs(id) {
		t.Errorf("the boot %q has not lasted", id)
	}
}
