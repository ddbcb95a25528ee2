// Package program has the words for a program that was not in the image of its container.
package program

// The values of the field NotInImage of a process.
const (
	Written  = "written" // after the container started
	Deleted  = "deleted"
	InMemory = "memory" // it never was a file; see memfd_create(2)
)

// The terms of the decision whether a service may run such programs.
const (
	Usual   = "programs that were not in the image are usual" // the change that an alert offers; it is stored
	Subject = "change:programs"                               // its name for "bulkhead allow" and "bulkhead deny"
	Refuse  = "refuse-programs"                               // the decision of a review request that revokes it
)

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
