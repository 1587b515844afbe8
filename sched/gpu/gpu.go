// Package gpu has the terms in which tasks ask for whole NVIDIA cards, and learn which ones they got. A card is known
// by its index on its machine, as nvidia-smi prints it. Package nvidia finds the cards.
package gpu

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"dfs/net/frozen"
)

// Limits of a machine's cards, and of requests.
const (
	CardsMax = 64  // all indexes are lower
	NameMax  = 100 // bytes in a card's name
	TypeMax  = 64  // bytes in Request.Type
)

// Set has bit i for the card with index i.
type Set uint64

// All has every index.
const All = ^Set(0)

// Len returns the number of cards.
func (s Set) Len() int { return bits.OnesCount64(uint64(s)) }

// Has reports whether s has the card with this index.
func (s Set) Has(index int) bool { return s&(1<<index) != 0 }

// Indexes returns the indexes in ascending order.
func (s Set) Indexes() (indexes []int) {
	for ; s != 0; s &= s - 1 {
		indexes = append(indexes, bits.TrailingZeros64(uint64(s)))
	}
	return indexes
}

// First returns the n cards with the lowest indexes, or all if there are fewer.
func (s Set) First(n int) Set {
	rest := s
	for ; n > 0 && rest != 0; n-- {
		rest &= rest - 1
	}
	return s &^ rest
}

// String returns a list such as "0,2".
func (s Set) String() string {
	var list []string
	for _, index := range s.Indexes() {
		list = append(list, strconv.Itoa(index))
	}
	return strings.Join(list, ",")
}

// ParseSelection reads the setting task-gpus: "all", "none", or a list such as "0,2-3". The empty text means all.
func ParseSelection(text string) (cards Set, err error) {
	switch text {
	case "", "all":
		return All, nil
	case "none":
		return 0, nil
	}

	for item := range strings.SplitSeq(text, ",") {
		firstText, lastText, isRange := strings.Cut(strings.Trim(item, " "), "-")
		if !isRange {
			lastText = firstText
		}

		first, firstErr := strconv.ParseUint(firstText, 10, 8)
		last, lastErr := strconv.ParseUint(lastText, 10, 8)
		if firstErr != nil || lastErr != nil || first > last || last >= CardsMax {
			return 0, fmt.Errorf("%q: write all, none, or indexes from nvidia-smi, such as 0,2-3", text)
		}
		for index := first; index <= last; index++ {
			cards |= 1 << index
		}
	}
	return cards, nil
}

// Variables returns, as NAME=VALUE, the variables that restrict CUDA to the cards of s. By default CUDA would number
// the fastest card first, and not as nvidia-smi does.
func (s Set) Variables() []string {
	return []string{"CUDA_VISIBLE_DEVICES=" + s.String(), "CUDA_DEVICE_ORDER=PCI_BUS_ID"}
}

// Request asks for cards of one machine.
type Request struct {
	Count uint64
	Type  string // see Matches; "": any card
}

// ParseRequest reads [TYPE:]N. N may be 0.
func ParseRequest(text string) (Request, error) {
	cardType, countText, hasType := strings.Cut(text, ":")
	if !hasType {
		cardType = ""
		countText = text
	}

	count, err := strconv.ParseUint(countText, 10, 8)
	if err != nil || count > CardsMax || (hasType && cardType == "") {
		return Request{}, fmt.Errorf("write N or TYPE:N, such as 1 or a100:2, with at most %d GPUs", CardsMax)
	}
	if err := CheckType(cardType); err != nil || count == 0 {
		return Request{}, err
	}
	return Request{count, cardType}, nil
}

// String returns the text that ParseRequest reads.
func (r Request) String() string {
	return strings.TrimPrefix(fmt.Sprint(r.Type, ":", r.Count), ":")
}

// CheckType returns an error if text cannot be a Request.Type.
func CheckType(text string) error {
	isInvalid := func(c rune) bool { return isSeparator(c) && !strings.ContainsRune(" ._-", c) }
	if text != "" && (len(text) > TypeMax || strings.ContainsFunc(text, isInvalid) || len(words(text)) == 0) {
		return fmt.Errorf("%q is no type of GPU; write words of the card's name, such as a100 or rtx_4090", text)
	}
	return nil
}

// Matches reports whether each word of a type is a whole word of a card's name, in any case. Adjacent words of the
// name may be joined, as Slurm's types often are: rtx4090 matches "NVIDIA GeForce RTX 4090".
func Matches(cardType, name string) bool {
	if cardType == "" {
		return true
	}

	nameWords := words(name)
	isMissing := func(word string) bool {
		for first := range nameWords {
			rest, ok := word, true
			for i := first; ok && rest != "" && i < len(nameWords); i++ {
				rest, ok = strings.CutPrefix(rest, nameWords[i])
			}
			if rest == "" {
				return false
			}
		}
		return true
	}
	return !slices.ContainsFunc(words(cardType), isMissing)
}

func words(text string) []string {
	return strings.FieldsFunc(strings.Map(frozen.Fold, text), isSeparator)
}

func isSeparator(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9')
}
