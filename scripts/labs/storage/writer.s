# The boot sector of the storage scenario's VM. About three times a second, it appends a record to its disk, flushes it,
# and only then acknowledges it on the serial port. Record N fills sector N with pairs of 16-bit words: N, and an id that
# is drawn at each boot. Its acknowledgement is a line with the same two in hex.
#
# The BIOS would spin while the storage hangs, and cannot flush. So this drives the disk itself, through the legacy
# interface of virtio 1.1 (2.6.2, 4.1.4.8, 5.2.6), and halts until the next timer tick whenever it waits.
        .code16
        .intel_syntax noprefix

        .set DISK_BAR0, 0x80000010 | 4 << 11    # PCI slot 4, as in writer.ts
        .set FEATURES, 4
        .set QUEUE_PAGE, 8
        .set NOTIFY, 16
        .set STATUS, 18
        .set READ, 0
        .set WRITE, 1
        .set FLUSH, 4
        .set HAS_NEXT, 1
        .set DEVICE_WRITES, 2
        .set SERIAL, 0x3f8
        .set PM1_STATUS, 0x600
        .set POWER_BUTTON, 0x100

# Nothing that changes shares a page with the code, which would slow down an emulator. The queue has 1024 entries. Its
# available ring stays zero, because every request begins with descriptor 0.
        .set DESCRIPTORS, 0x8000
        .set AVAILABLE, 0xc000
        .set USED, 0xd000
        .set HEADER, 0xf100
        .set NUMBER, HEADER + 8
        .set RESULT, 0xf110
        .set BOOT_ID, 0xf112
        .set RECORD, 0xf200
        .set STACK, 0xff00

        .macro set_register offset, value
        lea dx, [bp + \offset]
        out dx, \value
        .endm

        .globl _start
_start: cli
        cld
        xor ax, ax
        mov ds, ax
        mov es, ax
        mov ss, ax
        mov sp, STACK
        mov di, DESCRIPTORS
        mov cx, STACK - DESCRIPTORS
        rep stosb
        mov si, offset chain
        mov di, DESCRIPTORS
        mov cl, 3 * 16
        rep movsb
        inc byte ptr [AVAILABLE]                # no interrupts from the disk
        mov dword ptr [8 * 4], offset tick
        mov al, 0xfe                            # nor from anything but the timer
        out 0x21, al
        mov dx, PM1_STATUS + 2
        mov ax, POWER_BUTTON
        out dx, ax
        sti

        rdtsc
        shr eax, 8
        mov [BOOT_ID], ax

        mov dx, 0xcf8
        mov eax, DISK_BAR0
        out dx, eax
        mov dl, 0xfc
        in eax, dx
        and al, 0xfc
        mov bp, ax
        mov al, 0                               # reset
        set_register STATUS, al
        mov al, 3                               # ACKNOWLEDGE, DRIVER
        out dx, al
        mov eax, 1 << 9                         # VIRTIO_BLK_F_FLUSH
        set_register FEATURES, eax
        mov ax, DESCRIPTORS >> 12
        set_register QUEUE_PAGE, eax
        mov al, 7                               # DRIVER_OK
        set_register STATUS, al

# Finds the last record by bisection.
        mov bx, 0x8000
search: or [NUMBER], bx
        mov ax, READ | 1 << 8
        call request
        jnz search
        cmp word ptr [RECORD], 0
        jne 1f
        xor [NUMBER], bx
1:      shr bx, 1
        jnz search
        mov byte ptr [DESCRIPTORS + 16 + 12], HAS_NEXT

append: inc word ptr [NUMBER]
        jz power_off                            # the disk is full
        push word ptr [BOOT_ID]
        push word ptr [NUMBER]
        pop eax
        mov di, RECORD
        mov cx, 128
        rep stosd
1:      mov ax, WRITE | 1 << 8
        call request
        jnz 1b
        mov ax, FLUSH | 2 << 8
        call request
        jnz 1b

        mov bx, [NUMBER]
        call print
        mov bx, [BOOT_ID]
        call print
        mov al, 10
        out dx, al

        mov cx, 4
1:      hlt
        loop 1b
        mov dx, PM1_STATUS
        in ax, dx
        test ax, POWER_BUTTON
        jz append

power_off:
        mov dx, PM1_STATUS + 4
        mov ax, 1 << 13                         # SLP_EN, with QEMU's sleep type for S5
        out dx, ax
        hlt
        jmp power_off

# Makes a request of the type AL, in which descriptor AH follows the header. Sets the zero flag if it has succeeded.
request:
        mov [HEADER], al
        mov [DESCRIPTORS + 14], ah
        inc word ptr [AVAILABLE + 2]
        xor ax, ax
        set_register NOTIFY, ax
        mov ax, [AVAILABLE + 2]
1:      hlt
        cmp ax, [USED + 2]
        jne 1b
        cmp byte ptr [RESULT], 0
        ret

# Prints BX in hex.
print:  mov dx, SERIAL
        mov cx, 4
1:      rol bx, 4
        mov si, bx
        and si, 15
        mov al, [digits + si]
        out dx, al
        loop 1b
        ret

tick:   push ax
        mov al, 0x20                            # end of interrupt
        out 0x20, al
        pop ax
        iret

        .macro descriptor address, bytes, flags, next
        .long \address, 0, \bytes
        .word \flags, \next
        .endm

chain:  descriptor HEADER, 16, HAS_NEXT, 1
        descriptor RECORD, 512, HAS_NEXT|DEVICE_WRITES, 2
        descriptor RESULT, 1, DEVICE_WRITES, 0
digits: .ascii "0123456789abcdef"

        .org 510
        .word 0xaa55
