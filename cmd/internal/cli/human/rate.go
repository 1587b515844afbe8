package human

import (
	"regexp"
	"strconv"
	"strings"

	"dfs/net/fault"
)

var (
	perSecond = regexp.MustCompile(`(?i)\s*(/\s*|per )s(ec|econd)?$`)
	bitRate   = regexp.MustCompile(`^([\d.]+\s*[kKmMgG])(?:(?i:bits?)|bps)$`)
)

// ParseRate reads bytes per second: a size such as 50M, or 50MB/s, or 400 Mbit/s. The error is fault.Invalid.
func ParseRate(text string) (int64, error) {
	n, err := ParseSize(plainRate(text))
	if err != nil {
		return 0, fault.New("rate", fault.Invalid, "%q: write 50M or 50MB/s for bytes, or 400Mbit/s for bits", text)
	}
	return n, nil
}

// plainRate returns a rate as a size. It leaves 50Mb/s, which people write for bits and for bytes.
func plainRate(text string) string {
	size := perSecond.ReplaceAllString(strings.Replace(strings.TrimSpace(text), "Bps", "B/s", 1), "")
	if m := bitRate.FindStringSubmatch(size); m != nil {
		if bits, err := ParseSize(m[1] + "B"); err == nil && bits >= 8 {
			return strconv.FormatFloat(float64(bits)/8e6, 'f', -1, 64) + "MB"
		}
	}
	if _, err := ParseSize(size); err != nil || strings.HasSuffix(size, "b") {
		return text
	}
	return size
}

func rateInWords(text string) string { return SizeInWords(plainRate(text)) + " per second" }
