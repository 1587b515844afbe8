package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

const inlineInputsMax = 10 // inputs, or ranges of numbers, in the command that repeats them; more go into a file

// printRepeatCommand prints the command that runs only the unsuccessful tasks. Several lists are linked, so that no
// other combinations run. The tasks keep their numbers: otherwise they would overwrite the files that others have made
// with {#}.
func (runner *taskPerInputRunner) printRepeatCommand(results []batchTaskOutcome) {
	lists := make([][]string, runner.syntax.lists)
	var numbers []int
	for i, r := range results {
		if r.State == "done" {
			continue
		}
		for k, input := range runner.inputs[i] {
			column := k % len(lists) // a group has all its inputs from the only list
			lists[column] = append(lists[column], input)
		}
		numbers = append(numbers, runner.inputNumbers[i])
	}
	if len(numbers) == 0 {
		return
	}

	var tail []string
	for i, inputs := range lists {
		words := listArguments(inputs)
		if i > 0 {
			words[0] += linkSuffix
		}
		tail = append(tail, words...)
	}

	if runner.usesNumber || runner.cmd.Flags().Changed("numbers") {
		text := formatNumbers(numbers)
		if strings.Count(text, ",") >= inlineInputsMax {
			if file, err := writeTempFile("dfs-numbers-", text); err == nil {
				text = "@" + file
			}
		}
		_ = runner.cmd.Flags().Set("numbers", text) // it takes any text
	}

	dashIndex := 1
	if runner.cmd.ArgsLenAtDash() == 0 {
		dashIndex = 0
	}
	args := slices.Concat(runner.commandArgs[:dashIndex], []string{"--"}, runner.commandArgs[dashIndex:], tail)
	printRepeat(runner.cmd, retypedCommand(runner.cmd, args...))
}

// listArguments returns a separator, and then the inputs or the name of a new file with them.
func listArguments(inputs []string) []string {
	needsListFile := slices.ContainsFunc(inputs, func(s string) bool { return cli.Printable(s) != s || isSeparator(s) })
	if (len(inputs) > inlineInputsMax || needsListFile) && !slices.Contains(inputs, "") { // a list has no empty inputs
		if file, err := writeTempFile("dfs-inputs-", formatList(inputs)); err == nil { // otherwise the command has them
			return []string{listFileSeparator, file}
		}
	}
	return append([]string{inputsSeparator}, inputs...)
}

func writeTempFile(prefix, text string) (string, error) {
	f, err := os.CreateTemp("", prefix)
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	return f.Name(), cmp.Or(err, f.Close())
}

// parseNumbers reads --numbers for count inputs. The numbers must rise, so no two inputs share one.
func parseNumbers(ctx context.Context, text string, count int) (numbers []int, err error) {
	if count == 0 {
		return nil, nil
	}

	text = cmp.Or(text, "1-"+strconv.Itoa(count))
	if file, ok := strings.CutPrefix(text, "@"); ok {
		content, err := cli.ReadFile(ctx, file)
		if err != nil {
			return nil, fault.Wrap("--numbers", err)
		}
		text = cli.DecodeText(string(content))
	}

	errBadNumbers := cli.Hint(fault.New("run", fault.Invalid, "--numbers needs one number for each input, %d in all",
		count),
		"write them in rising order, such as 2,5-7")
	for span := range strings.SplitSeq(text, ",") {
		ends := strings.SplitN(strings.TrimSpace(span), "-", 2)
		first, err1 := strconv.Atoi(ends[0])
		last, err2 := strconv.Atoi(ends[len(ends)-1])
		if err1 != nil || err2 != nil || last < first || last-first >= count-len(numbers) ||
			(len(numbers) > 0 && first <= numbers[len(numbers)-1]) {
			return nil, errBadNumbers
		}
		for i := range last - first + 1 {
			numbers = append(numbers, first+i)
		}
	}
	if len(numbers) < count {
		return nil, errBadNumbers
	}
	return numbers, nil
}

// formatNumbers is the inverse of parseNumbers.
func formatNumbers[N int | uint64](numbers []N) string {
	var spans []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+N(n) {
			n++
		}
		span := fmt.Sprint(numbers[0])
		if n > 1 {
			span += "-" + fmt.Sprint(numbers[n-1])
		}
		spans = append(spans, span)
		numbers = numbers[n:]
	}
	return strings.Join(spans, ",")
}
