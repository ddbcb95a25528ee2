package servicename

// ContainerLabel lets policies select a container that has no label for its application. The daemon adds it in its own
// records, because an engine cannot add labels to an existing container. The value is the name of the service.
const ContainerLabel = "bulkhead.dev/container"
