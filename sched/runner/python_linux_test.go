package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// jobCallingMain returns the job that calls main(3) with python3.
func jobCallingMain(program string) Job {
	return Job{
		Runtime: Python,
		Code:    Code{Program: []byte(program), Function: "main", Args: []byte("[3]")},
	}
}

func TestOnlyPurePythonIsRepeatable(t *testing.T) {
	r := startSandboxRunner(t)
	const main = "def main(x): return "
	for pure, programs := range map[bool][]string{
		true: {
			main + "1 if x < 2 else x * main(x - 1)",
			main + "f'{sum(i ** 2 for i in range(x))}'.upper()",
			main + "sorted({'a': x}.items(), key=lambda pair: pair[1])",
			"def main(x: int) -> list:\n  y = []\n  for i, c in enumerate('ab'): y.append(c * i)\n  return y",
			main + "x\ndef unused(): print(1)",
		},
		false: {
			"import os\n" + main + "x", main + "x\ndef unused(): import os", main + "__import__('os').getpid()",
			"print(1)\n" + main + "x", main + "other()\ndef other(): print(1)", main + "x\ndef other(y=print(1)): pass",
			main + "print(1)\ndef unused():\n  def print(x): pass", main + "sorted([1], key=print)",
			main + "time.time()", main + "restored", main + "open('/dev/null').read()", main + "eval('1')",
			// These depend on the seed of hashes.
			main + "hash('a')", main + "list({'a', 'b'})", main + "list({'a': 1, 'b': 2}.keys() - [])",
			// These contain addresses.
			main + "id(x)", main + "str(main)", main + "str(zip())", main + "'%s' % ''.upper",
			main + "'{0.upper}'.format('')", main + "str(i for i in [])", main + "str(lambda: 1)",
		},
	} {
		for _, program := range programs {
			j := jobCallingMain(program)
			j.Reusable = true
			if out := runJob(t, r, j); out.ExitCode != 0 || out.Repeatable != pure {
				t.Errorf("%s\n%+v", program, out)
			}
		}
	}
}

func TestFunctionCallSkipsMainBlock(t *testing.T) {
	const program = `import multiprocessing
def square(x): return x * x
def main(x):
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.map_async(square, [x]).get(50)
if __name__ == "__main__":
    exit(7)
`
	if out := runJob(t, startSandboxRunner(t), jobCallingMain(program)); out.ExitCode != 0 ||
		string(out.Result) != "[9]" {
		t.Errorf("%+v", out)
	}
}

// A program imports from its directory, but the code around it does not.
func TestFilesDoNotReplaceModulesOfThePrelude(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"resource.py": "exit(7)", "token.py": "exit(8)", "own.py": "zero = 0"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	j := jobCallingMain("import own\ndef main(x): return x / own.zero")
	j.Binds = []Bind{{Host: dir, Inside: "/dir"}}
	if out := runJob(t, startSandboxRunner(t), j); out.ExitCode != 1 ||
		!strings.Contains(out.Err, "ZeroDivisionError") {
		t.Errorf("%+v", out)
	}
}
