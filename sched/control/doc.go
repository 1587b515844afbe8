// Package control serves the control plane to people and scripts: tasks, processes, shared memory, queues, semaphores,
// the bank, simulated memories and the wait-for graph. It has two interfaces. dfsctl uses HTTP with JSON on a unix
// socket (see Client). Other programs use the JSON protocol on TCP (see Gate).
//
// A Service stores nothing. The shared state lives in the replicated log (package plane) and is reached through a
// link.Daemon. The Service adds three things:
//
//   - Waiting. A topic names a part of the state, such as one task. A waiting call reads the state again whenever its
//     topic changes (type topics).
//   - Sessions. The Service renews the session of a local process while the process lives, and closes the session when
//     the process ends (type sessions). A restarted Service finds these sessions in the state and goes on renewing
//     them.
//   - Repetition. An op with an unknown outcome is proposed again if a repetition is harmless (planeLog.insist).
//
// A verb is a kind of request, such as "task/submit". One type serves each group of verbs: keys, semaphores, queues,
// bank, memories, deadlocks, processes, schedule and quotas. The verbs for tasks are served by submitter, tasks,
// outputs and feeder. Service assembles these types.
//
// # The JSON protocol
//
// A Gate serves clients in any language on TCP (dfsd up --plane HOST:PORT, port 9000 by default). docs/json-protocol.md
// describes it, and package client speaks it. A connection passes through these parts:
//
//   - guest.go identifies the client by TLS and by its token.
//   - inbox reads the client's messages, in frames or as text.
//   - fields reads the fields of a message. Each group of messages is a type in a file messages_*.go.
//   - visitors tracks the callers. A caller is the process that a message names, or else the connection. Each caller
//     has a session, and loses its grants when the session ends. The session ends with the caller's last connection, or
//     a minute later if the caller has a name.
//
// A client owns a received queue message or a semaphore grant only after the answer has been written to its connection.
// If the write fails, the message or grant is given back.
package control
