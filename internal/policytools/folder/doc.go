// Package folder writes a folder of policy files that is safe to commit and to revert. It merges regenerated policies
// with their files, preserving comments, order and layout.
//
// A GitOps controller owns every object in the folder: it overwrites the object from its file, and deletes it when the
// file goes. Bulkhead therefore writes only objects that belong to the folder, and never a Namespace.
package folder

// Finish completes a command that writes to dir, which need not exist. It returns notes for the user.
func Finish(dir string) (notes []string, err error) {
	notes, err = guardNamespaces(dir)
	return append(notes, checkKustomization(dir)...), err
}
