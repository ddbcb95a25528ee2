// Package program has the words for a program that was not in the image of its container.
package program

// The values of the field NotInImage of a process.
const (
	Written  = "written" // after the container started
	Deleted  = "deleted"
	InMemory = "memory" // it never was a file; see memfd_create(2)
)

// Usual is the entry in the learned setup of a service for which a user has accepted such programs. It is stored.
const Usual = "programs that were not in the image are usual"

// Why returns the end of a sentence that begins with "the program", for a value of NotInImage.
func Why(notInImage string) string {
	switch notInImage {
	case Written:
		return "was written after its container started"
	case Deleted:
		return "was deleted from the disk"
	case InMemory:
		return "exists only in memory"
	}
	return "was not in the image"
}
