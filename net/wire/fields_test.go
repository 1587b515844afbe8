package wire

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

func TestFieldsNeedNoAllocation(t *testing.T) {
	buffer := make([]byte, 0, 16)

	allocations := testing.AllocsPerRun(100, func() {
		number := uint64(300)
		fields := func(f *FieldCodec) { Uints(f, &number) }
		if err := ReadFields(AppendFields(buffer, fields), fields); err != nil {
			t.Fatal(err)
		}
	})

	if allocations != 0 {
		t.Errorf("%v allocations, want 0", allocations)
	}
}

func TestReaderContinuesAfterFields(t *testing.T) {
	r := NewReader([]byte{1, 2, 3})
	var second byte
	fields := func(f *FieldCodec) { Byte(f, &second) }

	first := r.Byte()
	r.Fields(fields)
	third := r.Byte()
	if first != 1 || second != 2 || third != 3 {
		t.Errorf("read %d, %d, %d, want 1, 2, 3", first, second, third)
	}

	r.Fields(fields)
	if err := r.Err(); !errors.Is(err, fault.Invalid) {
		t.Errorf("error after the end of the input: %v, want fault.Invalid", err)
	}
}
