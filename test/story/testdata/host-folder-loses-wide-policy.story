# The answer removes the file of a wide policy. The commands that activate the step have to delete it.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy same-namespace shop 1
finish shop remove
