// Package drafts helps programs that write a new file and then let it take the place of an old one: dfsctl file,
// PUT_FILE, the WebDAV server and synced folders. Only on Linux does a new file inherit more than the mode.
package drafts
