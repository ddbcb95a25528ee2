package capture

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"
)

func TestFileIsReadByGopacket(t *testing.T) {
	at, file := time.Unix(1_800_000_000, 123_456_789), fileHeader("veth1", "alert 42")
	var frames [][]byte
	for _, size := range []int{60, 61, 62, 63, maxFrame} {
		frames = append(frames, bytes.Repeat([]byte{byte(size)}, size))
		file = append(file, packetBlock(at, frames[len(frames)-1])...)
	}
	r, err := pcapgo.NewNgReader(bytes.NewReader(file), pcapgo.DefaultNgReaderOptions)
	if err != nil {
		t.Fatal(err)
	}
	link, err := r.Interface(0)
	if err != nil || link.Name != "veth1" || link.Comment != "alert 42" || link.LinkType != layers.LinkTypeEthernet || r.SectionInfo().Application != "bulkheadd" {
		t.Errorf("section %+v, interface %+v, error %v", r.SectionInfo(), link, err)
	}
	for _, want := range frames {
		got, info, err := r.ReadPacketData()
		if err != nil || !bytes.Equal(got, want) || !info.Timestamp.Equal(at) || info.Length != len(want) {
			t.Fatalf("frame of %d bytes: got %d bytes, %+v, error %v", len(want), len(got), info, err)
		}
	}
	if _, _, err := r.ReadPacketData(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last frame: %v", err)
	}
}
