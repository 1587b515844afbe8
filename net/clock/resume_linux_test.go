package clock

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A file stands in for the hypervisor's page.
func TestVMResumeAdvancesBootClock(t *testing.T) {
	t.Cleanup(func() { vmResumeCounter.Store(nil) })
	device := filepath.Join(t.TempDir(), "vmclock0")
	if countResumes(device) {
		t.Fatal("a missing device is used")
	}

	f, err := os.Create(device)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	writePage := func(at int64, text string) {
		if _, err := f.WriteAt([]byte(text), at); err != nil {
			t.Fatal(err)
		}
	}

	writePage(16, "marker 0")
	if countResumes(device) {
		t.Fatal("a page of another format is used")
	}

	writePage(0, "VCLK")
	if !countResumes(device) {
		t.Fatal("the device is not used")
	}
	writePage(12, "seq2") // the hypervisor also changes other fields, to correct the time
	if PausedTime() != 0 {
		t.Errorf("paused for %v without a resume", PausedTime())
	}

	for i, marker := range []string{"marker 1", "marker 2"} {
		before := Boot()
		writePage(16, marker)
		if elapsed := Boot() - before; elapsed < resumeJump {
			t.Errorf("resume %d took %v", i+1, elapsed)
		}
		if want := time.Duration(i+1) * resumeJump; PausedTime() != want {
			t.Errorf("paused for %v after %d resumes, want %v", PausedTime(), i+1, want)
		}
	}
}
