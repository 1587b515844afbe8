package checkpoint

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/net/fault"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func chunkSource(texts ...string) func() ([]byte, error) {
	return func() (b []byte, _ error) {
		if len(texts) > 0 {
			b = []byte(texts[0])
			texts = texts[1:]
		}
		return b, nil
	}
}

func unlimitedRoom(int64) error { return nil }

func TestVerifyDetectsDamageAtEveryByte(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		dir := t.TempDir()
		cipher := crypt.NewLocalCipher(crypt.Key{1})
		head := Header{Owner: "peer", Index: 7, Encrypted: encrypted}
		must(t, writeTemp(dir, head, cipher, chunkSource("a secret name", "another"), unlimitedRoom))
		must(t, commitTemp(dir))
		if got, err := Verify(Path(dir), cipher); err != nil || got != head {
			t.Fatalf("%+v, %v", got, err)
		}
		if _, err := Verify(Path(dir), crypt.NewLocalCipher(crypt.Key{2})); errors.Is(err, fault.Refused) != encrypted {
			t.Errorf("encrypted %v, with another key: %v", encrypted, err)
		}

		intact, err := os.ReadFile(Path(dir))
		must(t, err)
		if bytes.Contains(intact, []byte("secret")) == encrypted {
			t.Errorf("encrypted %v: %q", encrypted, intact)
		}

		for i := range intact {
			flipped := bytes.Clone(intact)
			flipped[i] ^= 1 << (i % 8)
			zeroed := append(bytes.Clone(intact[:i]), make([]byte, len(intact)-i)...)
			for damage, b := range map[string][]byte{"flipped": flipped, "zeroed": zeroed, "cut": intact[:i]} {
				must(t, os.WriteFile(Path(dir), b, 0o600))
				if _, err := Verify(Path(dir), cipher); !errors.Is(err, fault.Corrupt) && !bytes.Equal(b, intact) {
					t.Fatalf("%s at %d: %v", damage, i, err)
				}
			}
		}
	}
}
