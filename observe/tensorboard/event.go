package tensorboard

import (
	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

const (
	fileVersion  = "brain.Event:2"
	sessionStart = 1 // SessionLog.START: discards all earlier events
)

// scalar returns the value for a number.
func scalar(tag string, v float64) *eventpb.Value {
	return &eventpb.Value{Tag: []byte(tag), SimpleValue: new(float32(v))}
}

// pngImage returns the value for a PNG image.
func pngImage(tag string, height, width int, png []byte) *eventpb.Value {
	const rgba = 4
	image := &eventpb.Image{Height: int32(height), Width: int32(width), Colorspace: rgba, EncodedImageString: png}
	return &eventpb.Value{Tag: []byte(tag), Image: image}
}

// eventOf returns the event with a value. at is in milliseconds since 1970.
func eventOf(at, step int64, v *eventpb.Value) *eventpb.Event {
	return &eventpb.Event{WallTime: seconds(at), Step: step, Summary: &eventpb.Summary{Value: v}}
}

func seconds(milliseconds int64) float64 { return float64(milliseconds) / 1000 }

// encode encodes a message of package eventpb. That cannot fail, since none has a string or a required field.
func encode(m proto.Message) []byte {
	encoded, err := proto.Marshal(m)
	if err != nil {
		panic("tensorboard: " + err.Error())
	}
	return encoded
}

// event holds the fields of an Event that identify its content.
type event struct {
	step    int64
	value   *eventpb.Value
	tag     string  // "" if there is no value
	scalar  float32 // 0 if the value is no number
	summary bool    // the value is a histogram or an image
	starts  bool    // it is a SessionLog.START
}

func contentOf(e *eventpb.Event) event {
	v := e.GetSummary().GetValue()
	return event{
		step:    e.Step,
		value:   v,
		tag:     string(v.GetTag()),
		scalar:  v.GetSimpleValue(),
		summary: v.GetImage() != nil || v.GetHisto() != nil,
		starts:  e.GetSessionLog().GetStatus() == sessionStart,
	}
}

// parseEvent parses an Event. An invalid message gives an event without a tag.
func parseEvent(message []byte) event {
	var e eventpb.Event
	if proto.Unmarshal(message, &e) != nil {
		return event{}
	}
	return contentOf(&e)
}
