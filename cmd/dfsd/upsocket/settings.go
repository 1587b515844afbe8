package upsocket

import (
	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// Settings is the output of `dfsd config`.
type Settings struct {
	Schema   int                `json:"schema"`
	InEffect bool               `json:"in_effect"` // the running peer has answered
	Settings map[string]Setting `json:"settings"`
	Problem  string             `json:"problem,omitempty"` // with the stored settings
}

// Setting is one value with its source.
type Setting struct {
	peerconf.SettingValue
	Pending *peerconf.SettingValue `json:"pending,omitempty"` // applies after a reload or a restart
}

// DescribeSettings compares values with their sources. err is the error of reading those.
func DescribeSettings(values map[string]peerconf.SettingValue, sources *peerconf.SettingSources, err error) Settings {
	doc := Settings{Schema: admin.Schema, Settings: map[string]Setting{}}
	stored := values
	if err == nil {
		stored = sources.Values()
		_, err = sources.Config()
	}
	if err != nil {
		doc.Problem = fault.Text(err)
	}
	for name, storedValue := range stored {
		doc.Settings[name] = Setting{SettingValue: storedValue}
		if activeValue, known := values[name]; known && activeValue.Text != storedValue.Text &&
			!peerconf.OnlyAtCreation(name) {
			doc.Settings[name] = Setting{activeValue, &storedValue}
		}
	}
	return doc
}

// SettingsChangeRequest asks to store settings, and to reload the peer.
type SettingsChangeRequest struct {
	Reload ReloadRequest
	Change peerconf.SettingsChange
}

// SettingsChangeOutcome is the answer to a SettingsChangeRequest.
type SettingsChangeOutcome struct {
	Values   map[string]peerconf.SettingValue // all, as stored now
	Warnings []string
	Jobs     string // see ReloadBegun
	Reloads  bool   // the reload has begun
	Restart  string // why only a restart puts the values into effect
}
