package fault

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Text returns the message of err for people. Error ends with the word for the kind, which a bare subject needs ("kv
// get: a: does not exist") and a sentence does not ("no daemon runs on /d: does not exist"). Text keeps the word only
// where it says something.
//
// Error itself cannot do that: results in the replicated state contain its text. And Text must judge by the words,
// because errors from that state and from older peers bring nothing else. In doubt it keeps the kind.
func Text(err error) string {
	text := err.Error()
	for link := err; link != nil; link = errors.Unwrap(link) {
		if e, ok := link.(*Error); ok && e.Err != nil && slices.Contains(vagueKinds, e.Kind) {
			cause := ": " + e.Err.Error()
			text = strings.Replace(text, ": "+e.Kind.String()+cause, cause, 1)
		}
	}
	for k := Other; k < kindCount; k++ {
		if rest, ok := strings.CutSuffix(text, ": "+k.String()); ok && isKindRedundant(k, rest) {
			return Text(errors.New(rest)) // a cause that was formatted into the detail ends with its own kind
		}
	}
	return text
}

// vagueKinds has the kinds whose word adds nothing to any explanation.
var vagueKinds = []Kind{Other, Invalid, Refused, Unsupported, Conflict, Busy, Stale, Canceled, NotEmpty}

// outcomeKinds has the kinds whose word tells what became of the operation, which the detail leaves out.
var outcomeKinds = []Kind{Timeout, NoSpace, ReadOnly, Corrupt, Damaged}

var (
	quotedPattern = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// These find the words that make a clause a statement, and not the name of a thing. A name usually comes last, so
	// the last word does not count.
	negationPattern  = regexp.MustCompile(`(?:^| )(?:no|not|none|neither|never|cannot)[ ,]`)
	statementPattern = regexp.MustCompile(
		`(?:^| )(?:is|are|was|were|has|have|may|must|would|only|at most|belongs|needs|` +
			`exceed|exists|which|wrong) `)
)

// isKindRedundant reports whether the word for k adds nothing to the text before it.
func isKindRedundant(k Kind, before string) bool {
	if strings.HasSuffix(before, ": "+k.String()) { // an error of the system has the same words
		return true
	}
	clauses := strings.Split(quotedPattern.ReplaceAllString(before, `""`), ": ")
	last := clauses[len(clauses)-1]
	switch {
	case len(clauses) == 1, slices.Contains(outcomeKinds, k): // a single clause is the operation
		return false
	case slices.Contains(vagueKinds, k) && len(strings.Fields(strings.Join(clauses[1:], " "))) >= 3:
		return true
	}
	return negationPattern.MatchString(last) || (k != NotExist && statementPattern.MatchString(last))
}
