// The bridge gives Go programs what Wine 8 lacks. It is installed as bcryptprimitives.dll, which every Go program loads
// first. Go finds other functions of Windows with GetProcAddress, so the bridge replaces that import of the program.
#include <winsock2.h>
#include <windows.h>
#include <ntsecapi.h>
#include <string.h>
#include <winternl.h>

// Go takes all random bytes from this function.
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE to, SIZE_T size) { return RtlGenRandom(to, size); }

#define UDP_CONNRESET _WSAIOW(IOC_VENDOR, 12)
#define UDP_NETRESET _WSAIOW(IOC_VENDOR, 15)

static __typeof__(WSAIoctl) *wineIoctl;

// Go switches off the reports of ICMP errors on each UDP socket, and gives up if it cannot. Linux makes no such reports
// on sockets that are not connected.
static int WINAPI bridgedIoctl(SOCKET s, DWORD code, void *in, DWORD inSize, void *out, DWORD outSize, DWORD *returned,
	WSAOVERLAPPED *overlapped, LPWSAOVERLAPPED_COMPLETION_ROUTINE done) {
	if (code == UDP_CONNRESET || code == UDP_NETRESET) {
		*returned = 0;
		return 0;
	}
	return wineIoctl(s, code, in, inSize, out, outSize, returned, overlapped, done);
}

#define NOT_IMPLEMENTED ((LONG)0xC0000002)
#define INVALID_INFO_CLASS ((LONG)0xC0000003)

static LONG(WINAPI *wineSetInformation)(HANDLE, void *, void *, ULONG, int);

// os.RemoveAll tries a newer way to delete. It uses the older one only after the answer of an older Windows.
static LONG WINAPI bridgedSetInformation(HANDLE file, void *status, void *info, ULONG size, int class) {
	LONG result = wineSetInformation(file, status, info, size, class);
	return result == NOT_IMPLEMENTED ? INVALID_INFO_CLASS : result;
}

static LONG(WINAPI *wineCreatePipe)(HANDLE *, ULONG, OBJECT_ATTRIBUTES *, IO_STATUS_BLOCK *, ULONG, ULONG, ULONG, ULONG,
	ULONG, ULONG, ULONG, ULONG, ULONG, LARGE_INTEGER *);

// go-winio holds a pipe's name with an instance that can neither read nor write. Windows connects no client to it, but
// Wine does, so the bridge uses up that connection. Wine also takes every flag in the type for "carries messages".
static LONG WINAPI bridgedCreatePipe(HANDLE *pipe, ULONG access, OBJECT_ATTRIBUTES *name, IO_STATUS_BLOCK *status,
	ULONG share, ULONG disposition, ULONG options, ULONG type, ULONG readMode, ULONG completion, ULONG instances,
	ULONG inSize, ULONG outSize, LARGE_INTEGER *timeout) {
	LONG result = wineCreatePipe(pipe, access, name, status, share, disposition, options, type & 1, readMode,
		completion, instances, inSize, outSize, timeout);
	HANDLE client;
	IO_STATUS_BLOCK opened;
	if (result == 0 && access == SYNCHRONIZE && NtOpenFile(&client, SYNCHRONIZE, name, &opened, share, 0) == 0)
		CloseHandle(client);
	return result;
}

static __typeof__(ChangeServiceConfig2W) *wineChangeService;
static __typeof__(QueryServiceConfig2W) *wineQueryService;

// Wine's service manager knows neither a delayed start, nor a restart after an exit code, nor the SID of a service.
static BOOL WINAPI bridgedChangeService(SC_HANDLE service, DWORD level, void *info) {
	return level > SERVICE_CONFIG_FAILURE_ACTIONS || wineChangeService(service, level, info);
}

static BOOL WINAPI bridgedQueryService(SC_HANDLE service, DWORD level, BYTE *info, DWORD size, DWORD *needed) {
	if (level <= SERVICE_CONFIG_FAILURE_ACTIONS)
		return wineQueryService(service, level, info, size, needed);
	memset(info, 0, size);
	return TRUE;
}

static __typeof__(NtQuerySystemInformation) *wineQuerySystem;

// Go knows a service by its parent: services.exe in session 0. Wine runs that program in the user's session.
static NTSTATUS WINAPI bridgedQuerySystem(SYSTEM_INFORMATION_CLASS class, void *info, ULONG size, ULONG *needed) {
	NTSTATUS result = wineQuerySystem(class, info, size, needed);
	for (SYSTEM_PROCESS_INFORMATION *p = info; result == 0 && class == SystemProcessInformation;
		p = (void *)((char *)p + p->NextEntryOffset)) {
		if (p->ImageName.Buffer && !lstrcmpiW(p->ImageName.Buffer, L"services.exe"))
			(&p->HandleCount)[1] = 0; // the session, which the header does not name
		if (!p->NextEntryOffset)
			break;
	}
	return result;
}

static void *WINAPI bridgedGetProcAddress(HMODULE module, const char *name) {
	void *found = GetProcAddress(module, name);
	if (!found || IS_INTRESOURCE(name))
		return found;
	if (!strcmp(name, "GetProcAddress"))
		return bridgedGetProcAddress;
	if (!strcmp(name, "ChangeServiceConfig2W")) {
		wineChangeService = found;
		return bridgedChangeService;
	}
	if (!strcmp(name, "QueryServiceConfig2W")) {
		wineQueryService = found;
		return bridgedQueryService;
	}
	if (!strcmp(name, "NtQuerySystemInformation")) {
		wineQuerySystem = found;
		return bridgedQuerySystem;
	}
	if (!strcmp(name, "WSAIoctl")) {
		wineIoctl = found;
		return bridgedIoctl;
	}
	if (!strcmp(name, "NtCreateNamedPipeFile")) {
		wineCreatePipe = found;
		return bridgedCreatePipe;
	}
	if (!strcmp(name, "NtSetInformationFile")) {
		wineSetInformation = found;
		return bridgedSetInformation;
	}
	return found;
}

BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *reserved) {
	if (reason != DLL_PROCESS_ATTACH)
		return TRUE;
	char *program = (char *)GetModuleHandleW(NULL);
	IMAGE_NT_HEADERS *headers = (void *)(program + ((IMAGE_DOS_HEADER *)program)->e_lfanew);
	DWORD imports = headers->OptionalHeader.DataDirectory[IMAGE_DIRECTORY_ENTRY_IMPORT].VirtualAddress;
	void *original = GetProcAddress(GetModuleHandleW(L"kernel32.dll"), "GetProcAddress");
	for (IMAGE_IMPORT_DESCRIPTOR *dll = (void *)(program + imports); imports && dll->Name; dll++) {
		for (void **slot = (void **)(program + dll->FirstThunk); *slot; slot++) {
			DWORD rights;
			if (*slot != original)
				continue;
			if (!VirtualProtect(slot, sizeof *slot, PAGE_READWRITE, &rights))
				return FALSE;
			*slot = bridgedGetProcAddress;
			VirtualProtect(slot, sizeof *slot, rights, &rights);
		}
	}
	return TRUE;
}
