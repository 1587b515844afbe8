package slurm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// hostsMax bounds the names in a list of hosts.
const hostsMax = 1 << 16

var errTooManyHosts = fmt.Errorf("a list has at most %d hosts", hostsMax)

// ExpandHosts returns the names in a list of hosts, such as "login,node[01-04,7]".
func ExpandHosts(list string) (hosts []string, err error) {
	names := []string{""} // the beginnings of the names that the current item stands for
	for list += ","; list != ""; {
		i := strings.IndexAny(list, "[, \t\n")
		text, separator := list[:i], list[i]
		list = list[i+1:]

		if separator != '[' {
			for _, name := range names {
				if name+text != "" {
					hosts = append(hosts, name+text)
				}
			}
			names = []string{""}
			continue
		}

		ranges, rest, isClosed := strings.Cut(list, "]")
		if !isClosed {
			return nil, errors.New("a bracket is not closed")
		}
		list = rest

		numbers, err := expandRanges(ranges)
		if err != nil {
			return nil, err
		}
		if len(numbers) > (hostsMax-len(hosts))/len(names) {
			return nil, errTooManyHosts
		}

		var longer []string
		for _, name := range names {
			for _, number := range numbers {
				longer = append(longer, name+text+number)
			}
		}
		names = longer
	}
	return hosts, nil
}

// expandRanges returns the numbers in a text such as "01-04,7". The first number of a range sets its width.
func expandRanges(ranges string) (numbers []string, err error) {
	for item := range strings.SplitSeq(ranges, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}

		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(to, 10, 63)
		if firstErr != nil || lastErr != nil || last < first {
			return nil, fmt.Errorf("%q is no range of numbers", item)
		}
		if last-first >= uint64(hostsMax-len(numbers)) {
			return nil, errTooManyHosts
		}

		for n := first; n <= last; n++ {
			numbers = append(numbers, fmt.Sprintf("%0*d", len(from), n))
		}
	}
	return numbers, nil
}
