package tensorboard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

// FuzzEvents reads a record that declares any length, with the right checksums. It also takes the record's data for an
// event, and for the answer of a peer.
func FuzzEvents(f *testing.F) {
	image := encode(eventOf(1000, 2, pngImage("samples", 1, 1, []byte("png"))))
	for _, data := range [][]byte{
		image,
		encode(eventOf(1000, 2, scalar(epochLoss, 0.5))),
		encode(&eventpb.Event{SessionLog: &eventpb.SessionLog{Status: sessionStart}}),
		encode(&eventpb.Past{Train: [][]byte{image}, Validation: [][]byte{image}}),
	} {
		f.Add(uint64(len(data)), data)
	}
	f.Add(uint64(maxRecord), image)

	fuzz.Run(f, func(t *testing.T, length uint64, data []byte) {
		file := appendRecord(nil, data)
		binary.LittleEndian.PutUint64(file, length)
		binary.LittleEndian.PutUint32(file[8:], maskedChecksum(file[:8]))
		read, err := readRecord(bytes.NewReader(file), new([]byte))
		if err != nil && !errors.Is(err, io.EOF) || length == uint64(len(data)) && !bytes.Equal(read, data) {
			t.Errorf("got %q (%v)", read, err)
		}
		if e := parseEvent(data); !bytes.Contains(data, []byte(e.tag)) {
			t.Errorf("the event %+v is not in the data", e)
		}
		entriesIn(data)
	})
}
