package state

import (
	"encoding/binary"
	"strings"

	"dfs/net/cluster"
)

// Keys of the facts. All numbers are big-endian, so that keys sort like numbers.
//
//	01 'a'                  applied index
//	01 'g'                  genesis
//	01 'i'                  a snapshot is being installed
//	01 'l'                  format level; none is the first
//	01 'L'                  how often data was given up
//	01 'm' peer             member
//	01 't' token            token
//	01 's' session          session
//	01 'r' session seq      result
//	01 'w' peer             absence of a member
//	01 'b'                  balancing
//	01 'B' id               backup
//	01 'k' generation       data key, wrapped
//	01 'K'                  the next data key is due
//	01 'W'                  generation of the wrapping key
//	01 'h' peer             the wrapping key, encrypted for a member
//	01 'E'                  encryption of older data
//	01 'n' seq              event
//	01 'N'                  number of the last event
//	01 'q' inode            alarm of a directory's quota
//	01 'u' seq              administrative act
//	01 'U'                  number of the last one
//	01 'C'                  the newest history range
//	01 'c' index            the earlier history range that begins at index
//	01 'e' index session    session that ended at index: it is never opened again; the value 1 is EndSession.Silent
var (
	appliedKey    = []byte{TagFacts, 'a'}
	genesisKey    = []byte{TagFacts, 'g'}
	incompleteKey = []byte{TagFacts, 'i'}
	levelKey      = []byte{TagFacts, 'l'}
	lossesKey     = []byte{TagFacts, 'L'}
	memberPrefix  = []byte{TagFacts, 'm'}
	tokenPrefix   = []byte{TagFacts, 't'}
	sessionPrefix = []byte{TagFacts, 's'}
	noticePrefix  = []byte{TagFacts, 'n'}
	lastNoticeKey = []byte{TagFacts, 'N'}
	auditPrefix   = []byte{TagFacts, 'u'}
	lastAuditKey  = []byte{TagFacts, 'U'}
	balancingKey  = []byte{TagFacts, 'b'}
	backupPrefix  = []byte{TagFacts, 'B'}
	absencePrefix = []byte{TagFacts, 'w'}
	dataKeyPrefix = []byte{TagFacts, 'k'}
	dataKeyDueKey = []byte{TagFacts, 'K'}
	wrappingKey   = []byte{TagFacts, 'W'}
	keyCopyPrefix = []byte{TagFacts, 'h'}
	encryptionKey = []byte{TagFacts, 'E'}
	tipKey        = []byte{TagFacts, 'C'}

	quotaAlarmPrefix = []byte{TagFacts, 'q'}
)

func historyRangeKey(first uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{TagFacts, 'c'}, first)
}

func memberKey(id cluster.PeerID) []byte { return append([]byte{TagFacts, 'm'}, id[:]...) }

func absenceKey(id cluster.PeerID) []byte { return append([]byte{TagFacts, 'w'}, id[:]...) }

func backupKey(id BackupID) []byte { return append([]byte{TagFacts, 'B'}, id[:]...) }

func quotaAlarmKey(dir uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{TagFacts, 'q'}, dir)
}

func tokenKey(id JoinTokenID) []byte { return append([]byte{TagFacts, 't'}, id[:]...) }

func sessionKey(s uint64) []byte { return binary.BigEndian.AppendUint64([]byte{TagFacts, 's'}, s) }

func resultPrefix(s uint64) []byte { return binary.BigEndian.AppendUint64([]byte{TagFacts, 'r'}, s) }

func resultKey(s, seq uint64) []byte { return binary.BigEndian.AppendUint64(resultPrefix(s), seq) }

// numberAt returns the number after a key's two-byte prefix.
func numberAt(k []byte) uint64 {
	if len(k) < 10 {
		return 0
	}
	return binary.BigEndian.Uint64(k[2:10])
}

// IsMemberKey reports whether a member is stored under a key.
func IsMemberKey(k string) bool { return strings.HasPrefix(k, string(memberPrefix)) }

// IsLevelKey reports whether a key holds the format level.
func IsLevelKey(k string) bool { return k == string(levelKey) }
