// Package wiretest pins encodings. A round trip cannot detect a change that affects the encoder and the decoder alike,
// so these checks compare both with recorded bytes.
//
// The bytes are in the file testdata/encodings.txt of the package under test. Each line has the name of a sample and
// its encoding in hex. Other releases read and write these bytes: add lines, but never change one.
package wiretest

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	"dfs/net/wire"
)

const samplesFile = "testdata/encodings.txt"

// CheckEncoding checks that value encodes to the sample with the given name, and that the sample decodes to value.
func CheckEncoding[T any](t *testing.T, name string, value T, encode func(T) []byte, decode func([]byte) (T, error)) {
	t.Helper()
	encoded := encode(value)
	sample, found := readSample(t, name)
	if !found {
		t.Errorf("%s lacks this line:\n%s %x", samplesFile, name, encoded)
		return
	}

	if !bytes.Equal(encoded, sample) {
		t.Errorf("%s: encoded as %x, want %x", name, encoded, sample)
	}
	if decoded, err := decode(sample); err != nil || !reflect.DeepEqual(decoded, value) {
		t.Errorf("%s: decoded as %+v (error: %v), want %+v", name, decoded, err, value)
	}
}

// CheckMessage is CheckEncoding for the fields of a message.
func CheckMessage[T any, P interface {
	*T
	wire.Message
}](t *testing.T, name string, message T) {
	t.Helper()
	encode := func(m T) []byte { return P(&m).Append(nil) }
	decode := func(b []byte) (m T, err error) {
		err = P(&m).Decode(b)
		return m, err
	}
	CheckEncoding(t, name, message, encode, decode)
}

func readSample(t *testing.T, name string) (sample []byte, found bool) {
	t.Helper()
	text, err := os.ReadFile(samplesFile)
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(text)) {
		if digits, ok := strings.CutPrefix(strings.TrimSpace(line), name+" "); ok {
			sample, err := hex.DecodeString(digits)
			if err != nil {
				t.Fatalf("%s: %s: %v", samplesFile, name, err)
			}
			return sample, true
		}
	}
	return nil, false
}
