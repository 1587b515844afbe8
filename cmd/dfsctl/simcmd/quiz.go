package simcmd

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/osmodel/exercises"
)

// quizResult is the document of --quiz.
type quizResult struct {
	Schema   int     `json:"schema"`
	Problem  string  `json:"problem"`
	Question string  `json:"question"`
	Answer   *string `json:"answer"`
	Correct  *bool   `json:"correct"`
	Expected *string `json:"expected"`
}

func showQuiz(c *cobra.Command, text string, s *simulationOutput) error {
	if !cli.WantsJSON(c) || c.Flags().Changed("scenes") {
		s.expectedAnswer = cmp.Or(s.answerInUnits, s.expectedAnswer)
	}

	doc := quizResult{Schema: 1, Problem: exercises.WithoutFlags(text), Question: s.question}
	if c.Flags().Changed("answer") {
		answer, _ := c.Flags().GetString("answer")
		right := s.checkAnswer(answer)
		doc.Answer = &answer
		doc.Correct = &right
		doc.Expected = &s.expectedAnswer
	}

	if cli.WantsJSON(c) {
		extraFields := map[string]any{}
		// The steps would show the answer.
		addLabField(extraFields, c.Flags(), text, &simulationOutput{inputTable: s.inputTable})
		return writeJSONWith(c.OutOrStdout(), doc, extraFields)
	}

	out := c.OutOrStdout()
	switch {
	case doc.Correct == nil:
		fmt.Fprintf(out, "%s\n%s\nThen: the same command with --answer ...\n", cli.PrintableText(doc.Problem),
			doc.Question)
	case *doc.Correct:
		fmt.Fprintf(out, "right: %s\n", s.expectedAnswer)
	default:
		fmt.Fprintf(out, "wrong: it is %s\n\n", s.expectedAnswer)
		if s.writeChart != nil {
			s.writeChart(out)
			fmt.Fprintln(out)
		}
		return cli.PrintResult(c, nil, s.writeText)
	}
	return nil
}

var (
	fractionPattern = regexp.MustCompile(`^(?:(\d+) +)?([\d.]+) */ *([\d.]+)$`) // 17/3 and 5 2/3
	decimalsPattern = regexp.MustCompile(`^\d*\.(\d+)$`)
)

// statesNumber reports whether an answer is the number want: exactly, as a fraction, or correctly rounded to the
// answer's own decimal places. A half may be rounded either way.
func statesNumber(answer string, want float64) bool {
	answer = strings.TrimSpace(answer)
	tolerance := 1e-12 * want // for the errors of floating point

	if m := fractionPattern.FindStringSubmatch(answer); m != nil {
		whole, _ := strconv.ParseFloat(m[1], 64) // 0 if there is none
		numerator, errN := strconv.ParseFloat(m[2], 64)
		denominator, errD := strconv.ParseFloat(m[3], 64)
		return errN == nil && errD == nil && math.Abs(whole+numerator/denominator-want) <= tolerance
	}

	number, err := strconv.ParseFloat(answer, 64)
	if m := decimalsPattern.FindStringSubmatch(answer); m != nil && number != 0 {
		tolerance += math.Pow10(-len(m[1])) / 2
	}
	return err == nil && math.Abs(number-want) <= tolerance
}

// splitAnswer splits an answer at commas and spaces.
func splitAnswer(answer string) []string {
	return strings.FieldsFunc(answer, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
}

// expectWords returns a check for answers with exactly these words in this order.
func expectWords(want []string) func(string) bool {
	return func(answer string) bool { return slices.Equal(splitAnswer(strings.ToLower(answer)), lowerAll(want)) }
}

func lowerAll(v []string) []string {
	var l []string
	for _, w := range v {
		l = append(l, strings.ToLower(w))
	}
	return l
}
