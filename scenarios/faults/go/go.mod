module detcdfaults

go 1.21
