package procstat

import "testing"

func TestSystemCallsOfOtherKindsOfThreadsAreUnknown(t *testing.T) {
	const args = " 0x1 0x2 0x3 0x4 0x5 0x6 "
	if number, known := parseSystemCall("316" + args + "0x7ffd5e1c0a28 0x7f1c2a6e3b4d\n"); number != 316 || !known {
		t.Errorf("got %d (known: %v), want 316", number, known)
	}

	for kind, line := range map[string]string{
		"32 bits":  "38" + args + "0xffd3c1a8 0xf7f4b579\n",
		"io_uring": "426" + args + "0x0 0x0\n",
		"no text":  "",
	} {
		if number, known := parseSystemCall(line); known {
			t.Errorf("%s: got %d, want an unknown call", kind, number)
		}
	}
}
