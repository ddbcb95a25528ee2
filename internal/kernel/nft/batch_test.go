package nft

import (
	"bytes"
	"fmt"
	"testing"
)

func TestMergeEqualsOneBatch(t *testing.T) {
	table := exampleTable()
	changes := []Change{
		{Op: FlushSet, Table: table, Name: "first"},
		{Op: AddRules, Table: table, Chain: table.Chains[0]},
		{Op: FlushSet, Table: table, Name: "third"},
	}
	want := NewBatch().Encode(0, changes...)
	got := Merge([]*Batch{NewBatch().Encode(0, changes[:2]...), NewBatch(), NewBatch().Encode(0, changes[2:]...)})
	if !bytes.Equal(got.Buf, want.Buf) {
		t.Errorf("messages:\n got %x\nwant %x", got.Buf, want.Buf)
	}
	if fmt.Sprint(got.Labels) != fmt.Sprint(want.Labels) {
		t.Errorf("labels = %v, want %v", got.Labels, want.Labels)
	}
	if !got.Writes {
		t.Error("the merged batch adds rules, but Writes is false")
	}
}
