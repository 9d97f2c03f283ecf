# Lets FetchContent and add_subdirectory() use the archive. Nothing is built: the targets are those
# of find_package(petalith).
cmake_minimum_required(VERSION 4.4)
unset(petalith_DIR CACHE)
find_package(petalith CONFIG REQUIRED GLOBAL PATHS "${CMAKE_CURRENT_LIST_DIR}" NO_DEFAULT_PATH)
