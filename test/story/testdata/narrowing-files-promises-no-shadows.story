# Narrower rules in files are in force once the files are applied, and the question has to say so.
platform compose-folder
deploy shop/web tier=front
deploy shop/db tier=data
calls shop/web shop/db 5432
traffic
policy same-namespace shop 1
finish shop narrow
