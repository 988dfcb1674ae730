-- This file is appended to a script that has been wrapped in the function `run`. Each argument is one call of it.
-- Returns the result of each call.
local results = {}
for i, call in ipairs(ARGV) do
  results[i] = run({call}) or false
end
return results
