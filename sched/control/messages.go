package control

import (
	"context"
	"maps"

	"dfs/cluster/admin"
)

// messageHandler answers one type of message of the JSON protocol.
type messageHandler func(context.Context, *messageFields) (map[string]any, error)

// protocolUser is the user whose quota counts everything that clients of the JSON protocol submit and set.
const protocolUser = "protocol"

// newMessageHandlers returns the messages of the package comment by their type.
func newMessageHandlers(s *Service, dataDir string, open bool, mount func() string) map[string]messageHandler {
	daemon := admin.NewClient(dataDir)
	handlers := map[string]messageHandler{}
	for _, group := range []interface {
		handlers() map[string]messageHandler
	}{
		&taskMessages{log: s.log, submitter: s.submitter, tasks: s.tasks, outputs: s.outputs,
			names: taskNameIndex{tasks: s.tasks}},
		keyMessages{s.log}, fileMessages{mount, daemon, open}, processMessages{s.processes},
		statusMessages{s.schedule, daemon},
		bankMessages{s.log, s.bank, s.deadlocks}, memoryMessages{s.log, s.memories}, queueMessages{s.log, s.queues},
		semaphoreMessages{s.log, s.semaphores}, presenceMessages{s.log, s.keys},
	} {
		maps.Copy(handlers, group.handlers())
	}
	return handlers
}
