package control

import (
	"cmp"
	"strings"

	"dfs/net/fault"
)

// errorAnswer is the answer to a message that failed.
func errorAnswer(message map[string]any, err error) map[string]any {
	f := jsonRequestFieldReader{values: message}
	answer := map[string]any{
		"type":  "ERROR",
		"error": fault.Text(err),
		"kind":  fault.KindOf(err).String(),
		"next":  cmp.Or(commandToMessage(fault.NextStep(err)), defaultNextStep(f.kind(), fault.KindOf(err))),
	}
	if kind, found := message["type"]; found {
		answer["of"] = kind
	}
	if id, found := message["task_id"]; found {
		answer["task_id"] = id
	}
	return answer
}

// objectHints has, for each kind of object, the message that creates one and the way to see those that exist.
var objectHints = []struct{ keyword, create, list string }{
	{"QUEUE", "CREATE_QUEUE", "LIST_QUEUES"}, {"MESSAGE", "CREATE_QUEUE", "LIST_QUEUES"},
	{"SEMAPHORE", "CREATE_SEMAPHORE", "LIST_SEMAPHORES"}, {"PROCESS", "CREATE_PROCESS", "PROCESS_TREE"},
	{"RESOURCE", "SET_RESOURCE", "LIST_RESOURCES"}, {"CPU_", "CPU_TASK", "HISTORY"},
	{"_MEMORY", "ALLOCATE_MEMORY", "dfsctl mem show NAME"}, {"_FILE", "PUT_FILE", "ls on a mount"},
}

// commandMessages pairs the commands in next steps with the messages that do the same.
var commandMessages = []struct{ command, message string }{
	{"dfsctl sem info", "LIST_SEMAPHORES"}, {"dfsctl sem list", "LIST_SEMAPHORES"},
	{"dfsctl bank state", "LIST_RESOURCES"}, {"dfsctl bank safe", "LIST_RESOURCES"},
	{"dfsctl bank resource", "SET_RESOURCE"}, {"dfsctl deadlock check", "DEADLOCK_CHECK"},
	{"dfsctl queue list", "LIST_QUEUES"}, {"dfsctl proc tree", "PROCESS_TREE"}, {"dfsctl proc list", "PROCESS_TREE"},
}

// commandToMessage returns a next step that names a message in place of the command at its end, if there is one.
func commandToMessage(next string) string {
	for _, c := range commandMessages {
		if before, _, found := strings.Cut(next, c.command); found {
			return before + c.message
		}
	}
	return next
}

// defaultNextStep returns what to do after an error that does not say it.
func defaultNextStep(messageType string, kind fault.Kind) string {
	switch kind {
	case fault.Invalid:
		return "correct the field, as docs/json-protocol.md explains it at " + cmp.Or(messageType, "its type")
	case fault.Unsupported:
		return "docs/json-protocol.md explains each type of message"
	case fault.Permission:
		return "read the token again: cat DATA/" + tokenFileName
	case fault.NotExist, fault.Exist, fault.Refused, fault.Stale, fault.Conflict:
		for _, hint := range objectHints {
			if !strings.Contains(messageType, hint.keyword) {
				continue
			}
			if kind != fault.NotExist {
				return "look first: " + hint.list
			}
			return hint.create + ", or " + hint.list
		}
	case fault.TooBig:
		return "write it to the drive with PUT_FILE or on a mount, and send its path"
	case fault.Quota:
		return "give something back, or dfsctl quota list"
	case fault.Timeout:
		return "ask again, with a longer timeout"
	case fault.Busy:
		return "ask again in a second"
	}
	return "ask again, or look at STATUS"
}
