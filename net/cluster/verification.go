package cluster

// Verification says how far the remaining holders have read their copies of the data of a peer or a disk that is to go.
type Verification struct {
	DoneBytes  int64  `json:"done_bytes"`
	TotalBytes int64  `json:"total_bytes"`
	Done       bool   `json:"done"`
	Problem    string `json:"problem,omitempty"` // for people: what it waits for
	Healing    bool   `json:"healing,omitempty"` // the problem is a bad copy, which its peer was told to heal
}

// Text returns a line of progress.
func (v *Verification) Text() string {
	text := "verifying the remaining copies: " + FormatBytes(v.DoneBytes) + " of " + FormatBytes(v.TotalBytes)
	if v.Problem != "" {
		text += "; " + v.Problem
	}
	return text
}
