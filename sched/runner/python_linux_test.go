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
	const defMain = "def main(x): return "
	for pure, programs := range map[bool][]string{
		true: {
			defMain + "1 if x < 2 else x * main(x - 1)",
			defMain + "f'{sum(i ** 2 for i in range(x))}'.upper()",
			defMain + "sorted({'a': x}.items(), key=lambda pair: pair[1])",
			"def main(x: int) -> list:\n  y = []\n  for i, c in enumerate('ab'): y.append(c * i)\n  return y",
			defMain + "x\ndef unused(): print(1)",
		},
		false: {
			"import os\n" + defMain + "x", defMain + "x\ndef unused(): import os",
			defMain + "__import__('os').getpid()",
			"print(1)\n" + defMain + "x", defMain + "other()\ndef other(): print(1)",
			defMain + "x\ndef other(y=print(1)): pass",
			defMain + "print(1)\ndef unused():\n  def print(x): pass", defMain + "sorted([1], key=print)",
			defMain + "time.time()", defMain + "restored", defMain + "open('/dev/null').read()", defMain + "eval('1')",
			// These depend on the seed of hashes.
			defMain + "hash('a')", defMain + "list({'a', 'b'})", defMain + "list({'a': 1, 'b': 2}.keys() - [])",
			// These contain addresses.
			defMain + "id(x)", defMain + "str(main)", defMain + "str(zip())", defMain + "'%s' % ''.upper",
			defMain + "'{0.upper}'.format('')", defMain + "str(i for i in [])", defMain + "str(lambda: 1)",
		},
	} {
		for _, program := range programs {
			job := jobCallingMain(program)
			job.Reusable = true
			if outcome := runJob(t, r, job); outcome.ExitCode != 0 || outcome.Repeatable != pure {
				t.Errorf("%s\n%+v", program, outcome)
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
	if outcome := runJob(t, startSandboxRunner(t), jobCallingMain(program)); outcome.ExitCode != 0 ||
		string(outcome.Result) != "[9]" {
		t.Errorf("%+v", outcome)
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

	job := jobCallingMain("import own\ndef main(x): return x / own.zero")
	job.Binds = []Bind{{Host: dir, Inside: "/dir"}}
	if outcome := runJob(t, startSandboxRunner(t), job); outcome.ExitCode != 1 ||
		!strings.Contains(outcome.Err, "ZeroDivisionError") {
		t.Errorf("%+v", outcome)
	}
}
