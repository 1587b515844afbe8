# Checks dfs on a Windows machine: programs, WinFsp, service, firewall, mount, and what Explorer does with files.
# Run it in a PowerShell that was opened as administrator, after: dfsd service install --mount X:
#
#   powershell -ExecutionPolicy Bypass -File check-windows.ps1 -Drive X:
#
# It works in a new directory of the drive and removes it. Each line says ok or FAILED; the exit code is the number of
# failures.
#
#   -Folder X:\ann      works below this folder; with --mount-as, the person may not be allowed to write at the top
#   -Shared X:\shared   also lets Explorer move a folder into this shared folder
param(
    [string]$Drive = 'X:',
    [string]$Programs = $PSScriptRoot,
    [string]$Data = "$env:ProgramData\dfs",
    [string]$Folder,
    [string]$Shared
)
$ErrorActionPreference = 'Stop'
$script:failures = 0

function Check([string]$What, [scriptblock]$Do) {
    try {
        $said = & $Do
        Write-Output ("ok      {0}{1}" -f $What, $(if ($said) { ": $said" }))
    } catch {
        $script:failures++
        Write-Output ("FAILED  {0}: {1}" -f $What, $_.Exception.Message)
    }
}

function Must([bool]$Holds, [string]$Otherwise) {
    if (-not $Holds) { throw $Otherwise }
}

# Runs a program of dfs and returns what it prints. Its exit code must be one of those given.
function Run([string]$Program, [string[]]$Arguments, [int[]]$Codes = @(0)) {
    $path = Join-Path $Programs "$Program.exe"
    if (-not (Test-Path $path)) { $path = $Program }
    $ErrorActionPreference = 'Continue' # or Windows PowerShell takes a line on standard error for a failure
    $out = & $path @Arguments 2>&1 | Out-String
    Must ($Codes -contains $LASTEXITCODE) "exit code $LASTEXITCODE`: $($out.Trim())"
    return $out.Trim()
}

function Finish {
    Write-Output $(if ($script:failures) { "$script:failures failed" } else { 'all is well' })
    exit $script:failures
}

Check 'dfsd' { Run 'dfsd' @('version') }
Check 'WinFsp' {
    $key = 'HKLM:\SOFTWARE\WOW6432Node\WinFsp'
    Must (Test-Path $key) 'WinFsp is not installed: https://winfsp.dev'
    (Get-ItemProperty $key).InstallDir
}
Check 'doctor' { Run 'dfsd' @('doctor', '--data', $Data) }
Check 'service' {
    $service = Get-Service 'dfsd'
    Must ($service.Status -eq 'Running') "it is $($service.Status)"
    Run 'dfsd' @('service', 'status')
}
Check 'firewall' {
    $profiles = (Get-NetFirewallRule -DisplayName 'dfsd' |
        Where-Object { "$($_.Enabled)" -eq 'True' -and "$($_.Action)" -eq 'Allow' } |
        ForEach-Object { "$($_.Profile)" }) -join ', '
    Must ($profiles -match 'Private' -and $profiles -match 'Public') "others get in only on these networks: $profiles"
}
Check 'private data' {
    $everybody = 'S-1-1-0', 'S-1-5-11', 'S-1-5-32-545'
    $rules = (Get-Acl $Data).GetAccessRules($true, $true, [Security.Principal.SecurityIdentifier])
    Must (-not ($rules | Where-Object { $everybody -contains $_.IdentityReference.Value })) "all users can open $Data"
}
Check 'cluster' { (Run 'dfsctl' @('status', '--data', $Data) @(0, 6)) -split "`r?`n" | Select-Object -First 1 }

$root = Join-Path $Drive ''
Check 'mount' { Must (Test-Path $root) "there is no drive $Drive" }
if (-not (Test-Path $root)) { Finish }

if (-not $Folder) { $Folder = $root }
$name = 'check-' + [guid]::NewGuid().ToString('N').Substring(0, 8)
$lab = $null
Check 'new folder' {
    try {
        $script:lab = (New-Item -ItemType Directory (Join-Path (Convert-Path -LiteralPath $Folder) $name)).FullName
    } catch {
        throw "$($_.Exception.Message) Add -Folder with a folder of the drive in which you may write."
    }
}
if (-not $lab) { Finish }

$file = Join-Path $lab 'New Text Document.txt'
Check 'new file' {
    Set-Content -Path $file -Value 'hello' -Encoding Ascii -NoNewline
    Must ((Get-Content -Path $file -Raw) -eq 'hello') 'it reads back differently'
}
Check 'names in another case' {
    Must (Test-Path (Join-Path $lab 'NEW TEXT DOCUMENT.TXT')) 'Windows programs would not find the file'
}
Check 'final path' {
    # Python's realpath and Java make this call. It fails unless the mount manager knows the letter.
    Add-Type -Namespace Dfs -Name Kernel -MemberDefinition (
        '[DllImport("kernel32.dll", CharSet = CharSet.Unicode, SetLastError = true)] ' +
        'public static extern uint GetFinalPathNameByHandle(Microsoft.Win32.SafeHandles.SafeFileHandle file, ' +
        'System.Text.StringBuilder path, uint size, uint flags);')
    $path = New-Object Text.StringBuilder 1024
    $stream = [IO.File]::OpenRead($file)
    try {
        $length = [Dfs.Kernel]::GetFinalPathNameByHandle($stream.SafeFileHandle, $path, $path.Capacity, 0)
    } finally {
        $stream.Dispose()
    }
    Must ($length -gt 0) 'GetFinalPathNameByHandle fails; see service.log for "mount manager"'
    Must ("$path" -eq "\\?\$file") "it is $path"
}
Check 'rename' {
    Rename-Item $file 'letter.txt'
    $script:file = Join-Path $lab 'letter.txt'
    Must (Test-Path $script:file) 'the new name is missing'
}
Check 'copy 64 MiB there and back' {
    $local = New-TemporaryFile
    $bytes = New-Object byte[] (64MB)
    (New-Object Random 1).NextBytes($bytes)
    [IO.File]::WriteAllBytes($local.FullName, $bytes)
    $there = Join-Path $lab 'large.bin'
    $watch = [Diagnostics.Stopwatch]::StartNew()
    Copy-Item $local.FullName $there
    $in = $watch.Elapsed.TotalSeconds
    $same = (Get-FileHash $there).Hash -eq (Get-FileHash $local.FullName).Hash
    Remove-Item $local.FullName
    Must $same 'the copy differs'
    '{0:n0} MB/s in' -f (64 / $in)
}
Check 'copy and move a folder' {
    $tree = Join-Path $lab 'tree'
    New-Item -ItemType Directory (Join-Path $tree 'a/b') | Out-Null
    1..50 | ForEach-Object { Set-Content (Join-Path $tree "a/b/$_.txt") $_ }
    Copy-Item $tree (Join-Path $lab 'copy') -Recurse
    Move-Item (Join-Path $lab 'copy') (Join-Path $lab 'moved')
    Must (@(Get-ChildItem (Join-Path $lab 'moved') -Recurse -File).Count -eq 50) 'files are missing'
}
if ($Shared) {
    # The drive answers this rename with NOT_SAME_DEVICE, so Explorer has to copy.
    Check 'move a folder into a shared one' {
        $target = Convert-Path -LiteralPath $Shared
        $from = Join-Path $lab "$name-moved"
        $to = Join-Path $target "$name-moved"
        Copy-Item (Join-Path $lab 'tree') $from -Recurse
        try {
            $noDialogs = 4 + 16 + 512 + 1024 # progress, questions, new folders, errors
            (New-Object -ComObject Shell.Application).NameSpace("$target").MoveHere("$from", $noDialogs)
            $deadline = (Get-Date).AddSeconds(60) # MoveHere has no result, and may return early
            while (Test-Path $from) {
                Must ((Get-Date) -lt $deadline) 'Explorer does not move it; copy such folders, and then delete them'
                Start-Sleep -Milliseconds 100
            }
            1..50 | ForEach-Object { Must ("$(Get-Content (Join-Path $to "a/b/$_.txt"))" -eq $_) "$_.txt differs" }
        } finally {
            if (Test-Path $to) { Remove-Item $to -Recurse -Force }
        }
    }
}
Check 'times and attributes' {
    $when = Get-Date '2020-02-03T04:05:06'
    (Get-Item $script:file).LastWriteTime = $when
    Must ((Get-Item $script:file).LastWriteTime -eq $when) 'the time does not stay'
    Set-ItemProperty $script:file IsReadOnly $true
    Must (Get-Item $script:file).IsReadOnly 'read-only does not stay'
    Set-ItemProperty $script:file IsReadOnly $false
}
Check 'append while it is open' {
    $stream = [IO.File]::Open($script:file, 'Append', 'Write', 'Read')
    try { $stream.WriteByte(33); $stream.Flush($true) } finally { $stream.Dispose() }
    Must ((Get-Item $script:file).Length -eq 6) 'the size is wrong'
}
Check 'start a program' {
    Copy-Item (Join-Path $Programs 'dfsctl.exe') $lab
    $out = & (Join-Path $lab 'dfsctl.exe') version
    Must ($LASTEXITCODE -eq 0) "exit code $LASTEXITCODE"
    $out
}
Check 'who holds it' { (Run 'dfsctl' @('where', $script:file)) -split "`r?`n" | Select-Object -First 1 }
Check 'no Recycle Bin' {
    # The drive refuses this folder, whether or not an earlier version has let Explorer create its parent.
    $inBin = Join-Path (Join-Path $root '$RECYCLE.BIN') $name
    try { [IO.Directory]::CreateDirectory($inBin) | Out-Null } catch [UnauthorizedAccessException] { return }
    [IO.Directory]::Delete($inBin)
    throw "the drive has created $inBin"
}
Check 'Explorer deletes into the trash' {
    $doomed = Join-Path $lab "$name-deleted.txt"
    Set-Content $doomed 'hello'
    Add-Type -AssemblyName Microsoft.VisualBasic
    [Microsoft.VisualBasic.FileIO.FileSystem]::DeleteFile($doomed, 'OnlyErrorDialogs', 'SendToRecycleBin')
    Must (-not (Test-Path $doomed)) 'the file is still there; delete files with Shift+Delete'
    $trash = Run 'dfsctl' @('trash', 'list', '--limit', '100', '--data', $Data)
    Must ($trash.Contains("$name-deleted.txt")) 'dfsctl trash list lacks the file; is the trash off?'
}
Check 'delete' {
    Remove-Item $lab -Recurse -Force
    Must (-not (Test-Path $lab)) 'it is still there'
}
Finish
